package holdfast;

import holdfast.Answer.Hold;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;

/** One hold of a lock, or of several that were taken together. Any thread may use it. */
public final class Grant implements AutoCloseable {
  private final Pool pool;
  private final Session session;
  private final Lease lease;
  private final List<Hold> holds;
  private final CompletableFuture<LockLostException> lost = new CompletableFuture<>();
  private final Runnable unlink;
  private volatile CompletableFuture<Void> released;

  Grant(Pool pool, Session session, List<Hold> holds, long maxHoldMs) {
    this.pool = pool;
    this.session = session;
    this.holds = holds;
    lease = session.lease;
    unlink = lease.scope.onEnd(this::onLoss);
    if (maxHoldMs > 0) {
      lease.limitHold(maxHoldMs);
    }
  }

  /** The fencing token of the first name. Give it to what you write to. */
  public long token() {
    return Long.parseUnsignedLong(holds.get(0).token());
  }

  /** The token of each name. */
  public Map<String, Long> tokens() {
    return holds.stream().collect(
        Collectors.toUnmodifiableMap(Hold::lock, hold -> Long.parseUnsignedLong(hold.token())));
  }

  /** Which permits of a semaphore this grant has. They count from 0. */
  public List<Integer> permitNumbers() {
    return holds.get(0).permitNumbers();
  }

  /** True while the lock is certainly held. It needs no network, and false is final. */
  public boolean held() {
    return lease.isAlive() && released == null;
  }

  /** Completes with the reason when the lock is lost, and never after a release. */
  public CompletableFuture<LockLostException> lost() {
    return lost.copy();
  }

  /**
   * Gives the lock back. The future fails with {@link LockLostException} if the lock was lost
   * before. It fails with the code unavailable if the cell doesn't answer within 10 s; the client
   * then goes on trying. Further calls give the same.
   */
  public CompletableFuture<Void> releaseAsync() {
    CompletableFuture<Void> outcome = release();
    return outcome.whenCompleteAsync((done, error) -> { }, Loop.callbacksOf(outcome));
  }

  /**
   * Gives the lock back, and waits for the cell unless the thread is interrupted. An unanswered
   * release is no error, because the work ended under the lock.
   *
   * @throws LockLostException if the lock was lost before
   */
  @Override
  public void close() throws LockLostException {
    try {
      Loop.await(release());
    } catch (LockLostException loss) {
      // A new one, since try-with-resources refuses the exception that its body has thrown.
      throw newLoss(loss.getCause());
    } catch (HoldfastException unanswered) {
      // The client goes on trying, and the lease expires by itself.
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  /** Only after held() has returned false. */
  LockLostException whyNotHeld() {
    return newLoss(lease.whyEnded() instanceof LockLostException loss
        ? loss.reason : new IllegalStateException("its grant has been released"));
  }

  /** A new exception that names this grant's lock, which the lease's own exception doesn't. */
  LockLostException newLoss(Throwable cause) {
    return new LockLostException(holds.get(0).lock(), cause);
  }

  /** For a grant that the program never saw. The future waits for the cell for at most 10 s. */
  CompletableFuture<Void> abandon() {
    lease.tokens.clear();
    return lease.cell.within(Cell.CLOSE_WITHIN_MS, lease.cell.scope)
        .run(scope -> scope.bound(pool.discard(session)).thenApply(deleted -> null));
  }

  private void onLoss() {
    if (released != null && !released.isDone()) {
      return; // the release began in time, and reports what becomes of it
    }
    var loss = whyNotHeld();
    logIfLost(loss);
    lost.completeAsync(() -> {
      if (loss.getCause() == Lease.HELD_TOO_LONG) {
        Loop.MAIN.execute(() -> pool.discard(session)); // it doesn't wait for the callbacks
      }
      return loss;
    }, Loop.LOSSES);
  }

  private void logIfLost(Throwable why) {
    if (why instanceof LockLostException && !HoldfastException.hasCode(why.getCause(), "closed")) {
      lease.cell.log.lost(holds.get(0), why.getCause());
    }
  }

  /** The future completes on the loop, so users' code must not get it. */
  synchronized CompletableFuture<Void> release() {
    if (released == null && lease.endHold()) {
      var outcome = new CompletableFuture<Void>();
      released = outcome; // held() is false before the cell can hear of it
      Loop.start(this::giveBack).whenComplete((done, error) -> {
        if (error == null) {
          outcome.complete(null);
        } else {
          outcome.completeExceptionally(error);
        }
      });
    } else if (released == null) {
      released = CompletableFuture.failedFuture(whyNotHeld());
      Loop.MAIN.execute(() -> pool.discard(session));
    }
    return released;
  }

  private CompletableFuture<Void> giveBack() {
    unlink.run();
    Cell cell = lease.cell;
    return cell.within(Cell.CLOSE_WITHIN_MS, cell.scope).run(this::send)
        .exceptionallyCompose(error -> {
          Throwable why = Loop.unwrap(error);
          // The work ended while the lock was held, so a deadline that passes now is no loss.
          if (lease.hasTimedOut() || HoldfastException.hasCode(why.getCause(), "closed")) {
            why = HoldfastException.unavailable(cell.router.lastFailure);
          } else if (HoldfastException.hasCode(why, "notHeld")) {
            why = newLoss(why);
          } else if (why instanceof LockLostException) {
            why = newLoss(why.getCause());
          }
          logIfLost(why);
          pool.discard(session);
          return CompletableFuture.failedFuture(why);
        });
  }

  private CompletableFuture<Void> send(Scope scope) {
    if (lease.terms.minHoldMs() == 0) {
      return session.release(holds, scope).thenRun(() -> pool.keepIdle(session));
    }
    // Only the end of its lease leaves a lock in its minimum hold. The renewal finds a loss.
    return lease.post("/renew", Map.of(), scope)
        .thenCompose(renewed -> scope.bound(pool.discard(session)).thenApply(deleted -> null));
  }
}
