package holdfast;

import java.io.IOException;
import java.util.concurrent.CompletableFuture;

/** One HTTP request to one address, or one change of a batch. */
final class Try {
  /** The failure of a try that the client has ended. It says nothing about the node. */
  static final Throwable HUNG_UP = new IOException("no response");

  final Endpoint.Target target;
  final Request request;
  final long sentMs = Clock.nowMs();

  /** Completes on the loop, and never within the call that sends the try or hangs it up. */
  final CompletableFuture<Answer> answer = new CompletableFuture<>();

  /** Ends with the try. */
  final Scope scope = new Scope();

  /** It is overdue, or has failed. */
  boolean hasMissed;

  /** It goes to the leader instead of the preferred target. */
  boolean isHinted;

  /** The request of its batch, or null. */
  Try carrier;

  Try(Endpoint.Target target, Request request) {
    this.target = target;
    this.request = request;
  }

  boolean isUnderWay() {
    return scope.reason() == null;
  }

  void hangUp() {
    scope.end(HUNG_UP);
  }

  void miss() {
    hasMissed = true;
    if (carrier != null) {
      carrier.miss();
    }
  }

  void succeed(Answer got) {
    hangUp();
    answer.complete(got);
  }

  void fail(Throwable error) {
    hangUp();
    answer.completeExceptionally(error);
  }
}
