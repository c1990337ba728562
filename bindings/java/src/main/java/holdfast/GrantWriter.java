package holdfast;

import holdfast.Answer.Hold;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;

/**
 * Commits a grant's transactions, guarded by its holds. They use its own session, one at a time, so
 * that the higher seq of the next write or of the release invalidates an abandoned one.
 */
final class GrantWriter implements Keys.Writer {
  private static final Throwable RELEASED = new Sentinel("its grant has been released");

  final EphemeralKeys ephemeral = new EphemeralKeys();
  private final Grant grant;
  private final Session session;
  private final List<Hold> holds;
  private final AsyncSemaphore turns = new AsyncSemaphore(1);
  private final Scope untilRelease = new Scope();
  private long warnAtMs; // for the current write

  GrantWriter(Grant grant, Session session, List<Hold> holds) {
    this.grant = grant;
    this.session = session;
    this.holds = holds;
  }

  @Override
  public Map<String, Long> commit(Txn txn) throws HoldfastException, InterruptedException {
    var commit = new Commit(txn, holds);
    return commit.await(call -> inTurn(commit, call));
  }

  /** Fails the pending writes. A write with a higher seq than the release would cancel it. */
  void stop() {
    untilRelease.end(RELEASED);
  }

  private CompletableFuture<Answer> inTurn(Commit commit, Scope call) {
    return new Scope(call, untilRelease, session.lease.scope)
        .run(scope -> turns.run(scope, () -> commit.limitIfLarge(session.lease.cell, scope,
            () -> grant.held() ? send(commit, scope) : CompletableFuture.failedFuture(RELEASED))))
        .handle(this::outcomeOf).thenCompose(Function.identity());
  }

  private CompletableFuture<Answer> send(Commit commit, Scope scope) {
    warnAtMs = Clock.nowMs() + Cell.OPEN_WITHIN_MS;
    Runnable undo = ephemeral.noteSending(commit);
    return commit.send(session, ephemeral::has, scope, this::warnIfStalled).thenApply(answer -> {
      if (answer.flag("succeeded")) {
        ephemeral.forget(commit.deletes);
      } else if (!HoldfastException.hasCode(answer.error(), "leaseNotFound")) {
        undo.run(); // after leaseNotFound, an earlier attempt may have taken effect
      }
      return answer;
    });
  }

  /**
   * Logs the write's first failure after OPEN_WITHIN_MS. While the cell's disks are nearly full,
   * renewals succeed, so nothing else would report the blocked write.
   */
  private void warnIfStalled(Throwable error) {
    if (Clock.nowMs() >= warnAtMs) {
      warnAtMs = Long.MAX_VALUE;
      session.lease.cell.log.stalledWrite(holds.get(0).lock(), Cell.OPEN_WITHIN_MS, error);
    }
  }

  /** A response to a false guard has already ended the lease, because it lacks that hold. */
  private CompletableFuture<Answer> outcomeOf(Answer answer, Throwable error) {
    if (!grant.held() && (error != null || !answer.flag("succeeded"))) {
      return CompletableFuture.failedFuture(
          untilRelease.reason() == null ? grant.whyNotHeld() : grant.newLoss(RELEASED));
    }
    return error == null
        ? CompletableFuture.completedFuture(answer) : CompletableFuture.failedFuture(error);
  }
}
