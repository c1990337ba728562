package holdfast;

import java.util.HashMap;
import java.util.Map;
import java.util.function.Consumer;
import java.util.function.Function;

/** A request, and how its tries are paced and judged. */
final class Request {
  final String method;
  final String path;
  final Map<String, ?> body;
  final long ttlMs;

  /** For so long the node may keep the request on purpose. */
  final long waitMs;

  /** Says why an answer counts as none, or gives null. */
  Function<Answer, String> check = answer -> null;

  /** It fails at once if TLS is refused, and no address can be reached. */
  boolean failsOnTls;

  /** Only for a request that opens a session. It gets the answers that don't count. */
  Consumer<Answer> unused;

  Request(String method, String path, Map<String, ?> body, long ttlMs) {
    this.method = method;
    this.path = path;
    this.body = Map.copyOf(body);
    this.ttlMs = ttlMs;
    waitMs = body.get("waitMs") instanceof Long wait ? wait : 0;
  }

  String text() {
    return method.equals("POST") ? Json.write(body) : "";
  }

  boolean isLongWait() {
    return waitMs > Pace.SHORT_WAIT_MS;
  }

  Request withShortWait() {
    var changed = new HashMap<String, Object>(body);
    changed.replace("waitMs", Pace.SHORT_WAIT_MS);
    return new Request(method, path, changed, ttlMs);
  }
}
