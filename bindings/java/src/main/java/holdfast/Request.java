package holdfast;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.LongSupplier;

/** A request, with the timeouts and checks that apply to its attempts. */
final class Request {
  private static final String SESSION_PATH = "/v1/sessions/";

  final String method;
  final String path;
  final Map<String, ?> body;
  final long ttlMs;

  /** How long the node may hold the request open. */
  final long waitMs;

  /** Returns an error message if a response is unusable, or else null. */
  Function<Answer, String> check = answer -> null;

  /** Returns a failure if responses from this cell ID are unusable, or else null. */
  Function<String, Answer.Foreign> checkCell = id -> null;

  /** Whether to fail at once if TLS is rejected and no address responds. */
  boolean failsOnTls;

  /** Whether to ask an address for its cell ID if its response has no Holdfast-Cell header. */
  boolean needsOrigin;

  /**
   * True for the first request of an acquire or release. Its first attempt may be batched with
   * others, and may go directly to the leader that a Holdfast-Leader header has named.
   */
  boolean beginsChange;

  /** True if it reads or writes keys. It may then be large, and so may its response. */
  boolean isAboutKeys;

  /**
   * The lease's deadline, for the requests that release locks, cancel an acquire or close a
   * session. Other clients may be waiting for them, so they don't back off until then.
   */
  LongSupplier freesUntilMs;

  /** Receives the discarded responses. It is set only for a request that opens a session. */
  Consumer<Answer> unused;

  /** If set, receives the first successful response after the caller has given up. */
  Consumer<Answer> late;

  /** Receives the error of each failed attempt. */
  Consumer<Throwable> onFailure = error -> { };

  private String text; // the body as JSON, once it has been needed

  Request(String method, String path, Map<String, ?> body, long ttlMs) {
    this.method = method;
    this.path = path;
    this.body = Map.copyOf(body);
    this.ttlMs = ttlMs;
    waitMs = body.get("waitMs") instanceof Long wait ? wait : 0;
  }

  /** A GET has no body, so its waitMs goes into the query. */
  String pathAndQuery() {
    return method.equals("GET") && waitMs > 0 ? path + "&waitMs=" + waitMs : path;
  }

  /**
   * Asks the node to wait up to 30 s for a slow leader, instead of the default 3 s. The long wait
   * delays no retry, because the renewer starts the next attempt without cancelling this one.
   */
  String[] headers() {
    return path.endsWith("/renew")
        ? new String[] {"Content-Type", "application/json", "Holdfast-Timeout-Ms", "30000"}
        : new String[] {"Content-Type", "application/json"};
  }

  String text() {
    if (text == null) {
      text = method.equals("POST") ? Json.write(body) : "";
    }
    return text;
  }

  /** This change as an entry of POST /v1/batch. */
  Map<String, ?> inBatch() {
    int slash = path.lastIndexOf('/');
    return Map.of("session", path.substring(SESSION_PATH.length(), slash),
        path.substring(slash + 1), new Json.Encoded(text()));
  }

  /** Returns the cell IDs of the request's sessions. A session ID begins with its cell's ID. */
  List<String> cellsOfSessions() {
    List<?> ids = body.get("sessions") instanceof List<?> batch ? batch
        : body.get("changes") instanceof List<?> changes
            ? changes.stream().map(each -> ((Map<?, ?>) each).get("session")).toList()
        : path.startsWith(SESSION_PATH) ? List.of(path.substring(SESSION_PATH.length()))
        : List.of();
    return ids.stream().map(id -> id.toString().split("-", 2)[0]).toList();
  }

  /** True for an observer's or a queued acquire's poll for a change. */
  boolean isPoll() {
    return body.containsKey("waitMs") && !beginsChange;
  }

  boolean opensSession() {
    return unused != null;
  }

  boolean followsHint() {
    return beginsChange || opensSession() || isAboutKeys && method.equals("POST");
  }

  boolean isLongWait() {
    return waitMs > Pace.SHORT_WAIT_MS;
  }

  Request withShortWait() {
    var changed = new HashMap<String, Object>(body);
    changed.replace("waitMs", Pace.SHORT_WAIT_MS);
    var retry = new Request(method, path, changed, ttlMs);
    retry.checkCell = checkCell;
    retry.isAboutKeys = isAboutKeys;
    return retry;
  }
}
