package holdfast;

import java.util.function.Consumer;

/**
 * One copy of a request, on one stream. `finish` runs in the middle of the stream's work, so it
 * must not change the set of streams.
 */
record Attempt(Stream stream, long id, long sentMs, long waitMs, long uploadMs, long expectedAtMs,
    Consumer<Attempt.Outcome> finish) {
  /**
   * A response that hasn't been interpreted yet, or the error that says why there is none. The
   * origin is the cell of the node that responded.
   */
  record Outcome(Attempt attempt, int status, String body, String origin, Throwable error) {}
}
