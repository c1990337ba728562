package holdfast;

import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;

/** The requests that read one name, and the blocking wait for their responses. */
final class Reads {
  // With more events than this to catch up on, an observer gets a new cursor instead.
  private static final int MAX_EVENTS = 16;

  private Reads() {}

  static Request lock(String name) throws HoldfastException {
    Request request = get("/v1/lock?name=" + encoded(name), Map.of());
    request.givesUp = true;
    request.check = answer -> answer.error() != null || answer.text("name").equals(name)
        ? null : "the response doesn't describe the requested lock";
    return request;
  }

  /**
   * Lists keys, only to get the cell's current revision as an event cursor. The lock's own revision
   * won't do, because its events may have been compacted.
   */
  static Request cursor(String name) throws HoldfastException {
    return requiring("revision", get("/v1/keys?limit=1&prefix=" + encoded(name), Map.of()));
  }

  static Request events(String name, String cursor) throws HoldfastException {
    String path = "/v1/events?name=" + encoded(name) + "&after=" + cursor + "&limit=" + MAX_EVENTS;
    return requiring("upto", get(path, Map.of("waitMs", ObserverReads.LONG_POLL_MS)));
  }

  /** Runs the read on the loop, and cancels it if this thread is interrupted. */
  static Answer await(Function<Scope, CompletableFuture<Answer>> read, Scope... parents)
      throws HoldfastException, InterruptedException {
    var call = new Scope();
    try {
      Answer answer = Loop.await(Loop.start(() -> {
        var own = new Scope(parents);
        call.onEnd(() -> own.end(call.reason()));
        return own.run(read);
      }));
      if (answer.error() != null) {
        throw answer.error();
      }
      return answer;
    } finally {
      Loop.MAIN.execute(() -> call.end(HoldfastException.closed()));
    }
  }

  private static Request get(String path, Map<String, ?> fields) {
    return new Request("GET", path, fields, LockOptions.USUAL_TTL_MS);
  }

  private static Request requiring(String revision, Request request) {
    request.check = answer -> answer.error() != null || answer.text(revision).matches("\\d+")
        ? null : "the response has no field " + revision;
    return request;
  }

  static String encoded(String name) throws HoldfastException {
    KeyLimits.utf8("name", name); // URLEncoder would replace an unpaired surrogate
    return URLEncoder.encode(name, StandardCharsets.UTF_8).replace("+", "%20");
  }
}
