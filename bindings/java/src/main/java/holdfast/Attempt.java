package holdfast;

import java.util.function.Consumer;

/** One copy of a request, on one stream. */
final class Attempt {
  /**
   * A response that hasn't been interpreted yet, or the error that says why there is none. The
   * origin is the cell of the node that responded.
   */
  record Outcome(Attempt attempt, int status, String body, String origin, Throwable error) {}

  final Stream stream;
  final long id;
  final long sentMs;
  final long waitMs;
  final long uploadMs;
  final long expectedAtMs;

  /** Runs in the middle of the stream's work, so it must not change the set of streams. */
  final Consumer<Outcome> finish;

  /** The bodies that are pending before this one take backlogMs to upload. */
  Attempt(Stream stream, long id, long sentMs, long backlogMs, Request.Message message,
      Consumer<Outcome> finish) {
    this.stream = stream;
    this.id = id;
    this.sentMs = sentMs;
    this.finish = finish;
    waitMs = message.waitMs();
    uploadMs = Pace.uploadMs(message.bodyBytes());
    expectedAtMs = sentMs + waitMs + backlogMs + uploadMs;
  }
}
