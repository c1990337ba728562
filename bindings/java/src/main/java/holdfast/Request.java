package holdfast;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.function.Function;

/** A request, and how its tries are paced and judged. */
final class Request {
  private static final String SESSION_PATH = "/v1/sessions/";

  final String method;
  final String path;
  final Map<String, ?> body;
  final long ttlMs;

  /** For so long the node may keep the request on purpose. */
  final long waitMs;

  /** Says why an answer counts as none, or gives null. */
  Function<Answer, String> check = answer -> null;

  /** Says why a response from the cell with this ID counts as none, or gives null. */
  Function<String, String> checkCell = id -> null;

  /** It fails at once if TLS is refused, and no address can be reached. */
  boolean failsOnTls;

  /** If a response has no Holdfast-Cell header, its address is asked for its cell. */
  boolean needsOrigin;

  /** It begins an acquire or a release, so its first attempt may be hinted and batched. */
  boolean beginsChange;

  /** Only for a request that opens a session. It gets the answers that don't count. */
  Consumer<Answer> unused;

  /** If it is set and the caller has given up, it gets the first successful answer instead. */
  Consumer<Answer> late;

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

  /** Renewals overlap, so a node may wait for a slow leader instead of giving up after 3 s. */
  String[] headers() {
    return path.endsWith("/renew")
        ? new String[] {"Content-Type", "application/json", "Holdfast-Timeout-Ms", "30000"}
        : new String[] {"Content-Type", "application/json"};
  }

  String text() {
    return method.equals("POST") ? Json.write(body) : "";
  }

  /** This change as an entry of POST /v1/batch. */
  Map<String, ?> inBatch() {
    int slash = path.lastIndexOf('/');
    return Map.of(
        "session", path.substring(SESSION_PATH.length(), slash), path.substring(slash + 1), body);
  }

  /** A session's ID begins with the ID of its cell. */
  List<String> cellsOfSessions() {
    List<?> ids = body.get("sessions") instanceof List<?> batch ? batch
        : body.get("changes") instanceof List<?> changes
            ? changes.stream().map(each -> ((Map<?, ?>) each).get("session")).toList()
        : path.startsWith(SESSION_PATH) ? List.of(path.substring(SESSION_PATH.length()))
        : List.of();
    return ids.stream().map(id -> id.toString().split("-", 2)[0]).toList();
  }

  /** True for the requests with which an observer or a queued acquire waits for news. */
  boolean isPoll() {
    return body.containsKey("waitMs") && !beginsChange;
  }

  boolean opensSession() {
    return unused != null;
  }

  boolean followsHint() {
    return beginsChange || opensSession();
  }

  boolean isLongWait() {
    return waitMs > Pace.SHORT_WAIT_MS;
  }

  Request withShortWait() {
    var changed = new HashMap<String, Object>(body);
    changed.replace("waitMs", Pace.SHORT_WAIT_MS);
    var retry = new Request(method, path, changed, ttlMs);
    retry.checkCell = checkCell;
    return retry;
  }
}
