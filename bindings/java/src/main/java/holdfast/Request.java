package holdfast;

import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;
import java.util.function.Consumer;
import java.util.function.Function;

/** A request, with the timeouts and checks that apply to its attempts. */
final class Request {
  // A larger body uses the second set of streams. Even moderate bodies add up: on a low-bandwidth
  // link, a hundred of 10 KB would delay a renewal by seconds.
  private static final int LARGE_BODY_BYTES = 1 << 10;

  /** A request as a stream sends it, without an ID. The node may hold it open for waitMs. */
  record Message(String line, String body, int bodyBytes, long waitMs) {}

  final String method;
  final String path;
  final long ttlMs;

  /** Returns an error message if a response is unusable, or else null. */
  Function<Answer, String> check = answer -> null;

  /** Whether to fail at once if the addresses refuse TLS or the upgrade. */
  boolean givesUp;

  /** True if it is the renewer's. */
  boolean isRenewal;

  /** Receives the discarded responses. It is set only for a request that opens a session. */
  Consumer<Answer> unused;

  /** If set, receives the first successful response after the caller has given up. */
  Consumer<Answer> late;

  /** Receives the error of each failed attempt. */
  Consumer<Throwable> onFailure = error -> { };

  private final Map<String, Object> body;

  Request(String method, String path, Map<String, ?> body, long ttlMs) {
    this.method = method;
    this.path = path;
    this.body = new HashMap<>(body);
    this.ttlMs = ttlMs;
  }

  boolean opensSession() {
    return unused != null;
  }

  boolean isRead() {
    return method.equals("GET");
  }

  /** True if the request or its response may occupy a low-bandwidth link for long. */
  boolean isLarge(Message message) {
    return isRead() || message.bodyBytes > LARGE_BODY_BYTES && !isRenewal;
  }

  void shortenWait() {
    body.put("waitMs", Pace.SHORT_WAIT_MS);
  }

  Message encode() {
    long waitMs = body.get("waitMs") instanceof Long wait ? wait : 0;
    String query = isRead() && waitMs > 0 ? "&waitMs=" + waitMs : "";
    String text = method.equals("POST") ? Json.write(body) : "";
    return new Message(
        method + " " + path + query, text, text.getBytes(StandardCharsets.UTF_8).length, waitMs);
  }
}
