package holdfast;

import holdfast.Answer.Hold;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;

/** A held lock, or several locks that were acquired together. It is thread-safe. */
public final class Grant implements AutoCloseable {
  private static final long FORCED_CLOSE_WITHIN_MS = 1000;

  final GrantWriter writer;
  private final Pool pool;
  private final Session session;
  private final Lease lease;
  private final List<Hold> holds;
  private final Keys keys;
  private final CompletableFuture<LockLostException> lost = new CompletableFuture<>();
  private final Runnable unlink;
  private volatile CompletableFuture<Void> released;
  private volatile boolean wasLostBeforeRelease;
  private volatile boolean isShuttingDown;

  /** Runs on the loop when the lock is lost, so it must not block. */
  volatile Runnable afterLoss = () -> { };

  Grant(Pool pool, Session session, List<Hold> holds, long maxHoldMs, Scope clientScope) {
    this.pool = pool;
    this.session = session;
    this.holds = holds;
    lease = session.lease;
    writer = new GrantWriter(this, session, holds);
    keys = new Keys(lease.cell, clientScope, writer);
    lease.lock = holds.get(0).lock();
    unlink = lease.scope.onEnd(this::onLoss);
    if (maxHoldMs > 0) {
      lease.limitHold(maxHoldMs);
    }
  }

  /** Returns the first lock's fencing token. Send it with every write that the lock guards. */
  public long token() {
    return Long.parseUnsignedLong(holds.get(0).token());
  }

  /** Returns the fencing token of each lock, by name. */
  public Map<String, Long> tokens() {
    return holds.stream().collect(
        Collectors.toUnmodifiableMap(Hold::lock, hold -> Long.parseUnsignedLong(hold.token())));
  }

  /** Returns the numbers of the semaphore permits that this grant holds, from 0. */
  public List<Integer> permitNumbers() {
    return holds.get(0).permitNumbers();
  }

  /** Returns whether the lock is certainly held, without a request. Once false, it stays so. */
  public boolean held() {
    return lease.isAlive() && released == null;
  }

  /**
   * Returns true once the lock isn't held, or the {@link Client#lead} that passed this grant is
   * shutting down. Unlike a thread's interrupt status, it stays true.
   */
  public boolean shouldStop() {
    return isShuttingDown || !held();
  }

  /** Returns a future that completes when the lock is lost, but never after a release. */
  public CompletableFuture<LockLostException> lost() {
    return lost.copy();
  }

  /**
   * Returns the cell's keys, with writes that the cell applies only while this grant holds all its
   * locks. They run one at a time, retry until the grant ends, and throw {@link LockLostException}
   * after a loss or a release. Reads are not guarded.
   */
  public Keys keys() {
    return keys;
  }

  /**
   * Sets a key that the cell deletes when this grant is released or its lease expires. It is
   * guarded like the writes of {@link #keys}, and those keep the key attached to the grant until
   * the grant deletes it. With {@link LockOptions#withMinHold}, the key stays for as long as the
   * lock does.
   */
  public void publish(String key, String value) throws HoldfastException, InterruptedException {
    writer.commit(new Txn().publish(key, value));
  }

  /**
   * Like {@link #publish(String, String)}, for a binary value.
   */
  public void publish(String key, byte[] value) throws HoldfastException, InterruptedException {
    writer.commit(new Txn().publish(key, value));
  }

  /**
   * Releases the lock. The future fails with {@link LockLostException} if the lock was already
   * lost. If the cell doesn't respond within 10 s, it fails with the code unavailable, and the
   * client keeps retrying. Later calls report the same result.
   */
  public CompletableFuture<Void> releaseAsync() {
    CompletableFuture<Void> outcome = release();
    return outcome.whenCompleteAsync((done, error) -> { }, Loop.callbacksOf(outcome));
  }

  /**
   * Releases the lock, and waits for the cell unless the thread is interrupted. An unconfirmed
   * release is not an error, because the work finished under the lock.
   *
   * @throws LockLostException if the lock was already lost
   */
  @Override
  public void close() throws LockLostException {
    try {
      Loop.await(release());
    } catch (LockLostException loss) {
      // Throw a new exception. The body of a try-with-resources may have thrown this same one, and
      // an exception can't be added to itself as suppressed.
      throw newLoss(loss.getCause());
    } catch (HoldfastException unanswered) {
      // The client keeps retrying, and otherwise the lease expires.
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  /** Makes shouldStop() true, although the lock is still held. */
  void beginShutdown() {
    isShuttingDown = true;
  }

  /** Returns why the lock is not held. Call it only after held() has returned false. */
  LockLostException whyNotHeld() {
    return newLoss(lease.whyEnded() instanceof LockLostException loss
        ? loss.reason : new IllegalStateException("its grant has been released"));
  }

  /** A new exception that names this grant's lock, which the lease's own exception doesn't. */
  LockLostException newLoss(Throwable cause) {
    return new LockLostException(holds.get(0).lock(), cause);
  }

  /** Releases a grant that the application never received. The future waits at most 10 s. */
  CompletableFuture<Void> abandon() {
    lease.tokens.clear();
    return lease.cell.within(Cell.CLOSE_WITHIN_MS, lease.cell.scope)
        .run(scope -> scope.bound(pool.discard(session)).thenApply(deleted -> null));
  }

  /** Stops renewing the lease without releasing the lock. False if it is already released. */
  boolean leaveToExpire() {
    return released == null && pool.leaveToExpire(session);
  }

  private void onLoss() {
    if (released != null && !released.isDone() && !wasLostBeforeRelease) {
      return; // the release began before the loss, and reports the outcome
    }
    var loss = whyNotHeld();
    logIfLost(loss);
    lost.completeAsync(() -> {
      if (loss.getCause() == Lease.HELD_TOO_LONG) {
        Loop.MAIN.execute(() -> pool.discard(session)); // release without waiting for callbacks
      }
      return loss;
    }, lease.cell.losses);
    afterLoss.run();
  }

  private void logIfLost(Throwable why) {
    if (why instanceof LockLostException && !HoldfastException.hasCode(why.getCause(), "closed")) {
      lease.cell.log.lost(holds.get(0), why.getCause());
    }
  }

  /** The future completes on the loop's thread, so it must not be passed to application code. */
  synchronized CompletableFuture<Void> release() {
    if (released == null && lease.endHold()) {
      var outcome = new CompletableFuture<Void>();
      released = outcome; // held() must be false before the release is sent
      Loop.start(this::giveBack).whenComplete((done, error) -> {
        if (error == null) {
          outcome.complete(null);
        } else {
          outcome.completeExceptionally(error);
        }
      });
    } else if (released == null && lease.wasForced) {
      var loss = whyNotHeld();
      var outcome = new CompletableFuture<Void>();
      wasLostBeforeRelease = true;
      released = outcome;
      Loop.start(this::discardForced)
          .whenComplete((done, error) -> outcome.completeExceptionally(loss));
    } else if (released == null) {
      released = CompletableFuture.failedFuture(whyNotHeld());
      Loop.MAIN.execute(() -> pool.discard(session));
    }
    return released;
  }

  private CompletableFuture<Void> giveBack() {
    unlink.run();
    writer.stop();
    lease.lock = null;
    Cell cell = lease.cell;
    return cell.within(Cell.CLOSE_WITHIN_MS, cell.scope).run(this::send)
        .exceptionallyCompose(error -> {
          Throwable why = Loop.unwrap(error);
          boolean wasForced = lease.wasForced || HoldfastException.hasCode(why, "notHeld");
          // The work finished under the lock, so a lease deadline that passes now is not a loss.
          if (lease.hasTimedOut() || HoldfastException.hasCode(why.getCause(), "closed")) {
            why = cell.outage.unavailable();
          } else if (HoldfastException.hasCode(why, "notHeld")) {
            why = newLoss(why);
          } else if (why instanceof LockLostException) {
            why = newLoss(why.getCause());
          }
          logIfLost(why);
          var failed = CompletableFuture.<Void>failedFuture(why);
          if (wasForced) {
            return discardForced().thenCompose(done -> failed);
          }
          pool.discard(session);
          return failed;
        });
  }

  /**
   * Closes the session after a forced release. The future waits briefly, because the next holder
   * waits for the close, and the program may be about to exit.
   */
  private CompletableFuture<Void> discardForced() {
    return lease.cell.within(FORCED_CLOSE_WITHIN_MS, lease.cell.scope)
        .run(scope -> scope.bound(pool.discard(session))).handle((deleted, error) -> null);
  }

  private CompletableFuture<Void> send(Scope scope) {
    if (lease.terms.minHoldMs() == 0 && !writer.ephemeral.hasPublished()) {
      return session.release(holds, scope).thenRun(() -> pool.keepIdle(session));
    }
    // A release request would free the lock before its minimum hold time, and leave the published
    // keys, so close the lease instead. Closing doesn't report a lost lock, so renew first to
    // detect that.
    return lease.post("/renew", Map.of(), scope)
        .thenCompose(renewed -> scope.bound(pool.discard(session)).thenApply(deleted -> null));
  }
}
