package holdfast;

import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;

/**
 * Commits a client's transactions, each in a pooled session. It never retries in another session,
 * which could apply a transaction twice.
 */
final class ClientWriter implements Keys.Writer {
  // The limit on a client's concurrent writes, each of which needs a session. A burst would
  // otherwise exhaust a quota of leases, and take all of MAX_OPENINGS, which some releases need.
  private static final int MAX_WRITES = 32;

  private final AsyncSemaphore turns = new AsyncSemaphore(MAX_WRITES);
  private final Cell cell;
  private final Pool pool;
  private final Scope clientScope;

  ClientWriter(Cell cell, Pool pool, Scope clientScope) {
    this.cell = cell;
    this.pool = pool;
    this.clientScope = clientScope;
  }

  @Override
  public Map<String, Long> commit(Txn txn) throws HoldfastException, InterruptedException {
    var commit = new Commit(txn, List.of());
    if (clientScope.reason() != null) {
      throw HoldfastException.closed();
    }
    return commit.isEmpty() ? Map.of() : commit.await(call -> inTurn(commit, call), clientScope);
  }

  private CompletableFuture<Answer> inTurn(Commit commit, Scope call) {
    return cell.within(Cell.OPEN_WITHIN_MS, call).run(untilSession ->
        commit.limitIfLarge(cell, untilSession,
            () -> turns.run(untilSession, () -> write(commit, untilSession, call))));
  }

  private CompletableFuture<Answer> write(Commit commit, Scope untilSession, Scope call) {
    return pool.take(LockOptions.defaults().terms(), untilSession).thenCompose(session -> {
      if (!session.lease.isAlive()) { // it was lost in the pool, and nothing has been sent yet
        pool.discard(session);
        return Loop.start(() -> write(commit, untilSession, call));
      }
      // Retry beyond the lease's deadline. A session often survives an outage, with its response.
      CompletableFuture<Answer> response = cell.within(Cell.OPEN_WITHIN_MS, call)
          .run(scope -> commit.send(session, key -> false, scope, error -> { }));
      return response.whenComplete((answer, error) -> giveBack(session))
          .thenCompose(ClientWriter::unlessSessionIsGone);
    });
  }

  /** After an abandoned write, the higher seq of the session's next change invalidates it. */
  private void giveBack(Session session) {
    if (session.lease.isAlive()) {
      pool.keepIdle(session);
    } else {
      pool.discard(session);
    }
  }

  private static CompletableFuture<Answer> unlessSessionIsGone(Answer answer) {
    return HoldfastException.hasCode(answer.error(), "leaseNotFound")
        ? CompletableFuture.failedFuture(HoldfastException.unavailable(
            new IOException("the write's session has ended, so its outcome is unknown")))
        : CompletableFuture.completedFuture(answer);
  }
}
