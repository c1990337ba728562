package holdfast;

import holdfast.Answer.Hold;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;

/** Sends one lease's acquires and releases, with sequence numbers. Callers send one at a time. */
final class Session {
  private static final long LONGEST_WAIT_MS = 5000;

  /** The body and the deadline of an acquire. */
  static final class Wish {
    final Map<String, Object> body;
    final long untilMs;
    boolean wasQueued;

    Wish(Map<String, Object> body, long timeoutMs) {
      this.body = body;
      untilMs = Clock.nowMs() + timeoutMs;
    }
  }

  final Lease lease;
  private long seq;

  Session(Lease lease) {
    this.lease = lease;
  }

  /**
   * Sends the acquire, and polls while it is queued. Returns no holds if it is still queued at its
   * deadline. The outcome is then unknown, as it is after any error other than a rejection.
   */
  CompletableFuture<List<Hold>> acquire(Wish wish, Scope scope) {
    var body = new HashMap<>(wish.body);
    body.put("seq", ++seq);
    var result = new CompletableFuture<List<Hold>>();
    poll(wish, body, 0, scope, result); // briefly, so that a hung node is detected quickly
    return result;
  }

  long nextSeq() {
    return ++seq;
  }

  CompletableFuture<?> release(List<Hold> holds, Scope scope) {
    holds.forEach(hold -> lease.tokens.remove(hold.token()));
    CompletableFuture<?> all = CompletableFuture.completedFuture(null);
    for (Hold hold : holds) {
      all = all.thenCompose(done -> lease.post("/release", releaseBody(hold), scope));
    }
    return all;
  }

  /**
   * Cancels an abandoned acquire at the cell, and releases anything that it was granted meanwhile.
   * It also works after the lease's deadline.
   */
  CompletableFuture<Answer> withdraw(Scope scope) {
    return change("/cancel", Map.of("seq", ++seq), scope).thenCompose(answer -> {
      CompletableFuture<Answer> all = CompletableFuture.completedFuture(answer);
      for (Hold hold : answer.holds("holds")) {
        if (!lease.tokens.contains(hold.token())) {
          all = all.thenCompose(done -> change("/release", releaseBody(hold), scope));
        }
      }
      return all;
    });
  }

  CompletableFuture<Answer> delete(Scope scope) {
    var request = new Request("DELETE", lease.path, Map.of(), lease.terms.ttlMs());
    return lease.cell.askInTurn(request, scope).thenCompose(Session::unlessRefused);
  }

  /** Completes the result, or polls again if the response says that the acquire is queued. */
  private void poll(Wish wish, Map<String, Object> body, long waitMs, Scope scope,
      CompletableFuture<List<Hold>> result) {
    body.put("waitMs", Math.max(Pace.SHORT_WAIT_MS, waitMs));
    lease.post("/acquire", body, scope).thenAccept(answer -> {
      List<Hold> granted = answer.holds("granted");
      long leftMs = wish.untilMs - Clock.nowMs();
      wish.wasQueued |= granted.isEmpty();
      if (!granted.isEmpty() || leftMs <= 0) {
        granted.forEach(hold -> lease.tokens.add(hold.token()));
        result.complete(granted);
      } else {
        long longestMs = Math.min(lease.terms.ttlMs() / 3, LONGEST_WAIT_MS);
        poll(wish, body, Math.min(leftMs, longestMs), scope, result);
      }
    }).exceptionally(error -> {
      result.completeExceptionally(error);
      return null;
    });
  }

  private Map<String, Object> releaseBody(Hold hold) {
    return Map.of("seq", ++seq, "lock", hold.lock(), "token", hold.token());
  }

  private CompletableFuture<Answer> change(String route, Map<String, ?> body, Scope scope) {
    var request = new Request("POST", lease.path + route, body, lease.terms.ttlMs());
    return lease.cell.ask(request, scope).thenCompose(Session::unlessRefused);
  }

  private static CompletableFuture<Answer> unlessRefused(Answer answer) {
    return answer.error() == null || answer.error().code.equals("notHeld")
        ? CompletableFuture.completedFuture(answer)
        : CompletableFuture.failedFuture(answer.error());
  }
}
