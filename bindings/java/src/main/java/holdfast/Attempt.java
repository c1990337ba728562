package holdfast;

import java.util.concurrent.CompletableFuture;

/** One HTTP request to one address, or one change of a batch. */
final class Attempt {
  /** The failure of an attempt that the client itself has cancelled. The node may be healthy. */
  static final Throwable HUNG_UP = new Sentinel("no response");

  final Endpoint.Target target;
  final Request request;
  final long sentMs = Clock.nowMs();

  /** Completes on the loop, but never within the call that sends or cancels the attempt. */
  final CompletableFuture<Answer> answer = new CompletableFuture<>();

  /** Ends when the attempt finishes or is cancelled. */
  final Scope scope = new Scope();

  /** True once the attempt is overdue, has failed, or has outlived its request. */
  boolean hasMissed;

  /** True if the attempt goes to the leader hint instead of the preferred address. */
  boolean isHinted;

  /** When a part of a response about keys last arrived. An HTTP thread sets it. */
  volatile long receivedAtMs = Long.MIN_VALUE;

  /** The batch request that carries this attempt, or null. */
  Attempt carrier;

  Attempt(Endpoint.Target target, Request request) {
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
