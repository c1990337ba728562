package holdfast;

import java.io.UncheckedIOException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReentrantLock;

/**
 * A lock of the cell as a {@link Lock}. {@link Client#reentrantLock} creates it.
 *
 * <p>It is owned by a thread, and reentrant per object: two objects for the same name exclude each
 * other as two processes do, even in one thread. One thread at a time owns an object, also if its
 * options are for a shared lock or a semaphore. Threads that share an object get the same memory
 * synchronization as from a {@link ReentrantLock}.
 *
 * <p>The methods of {@code Lock} can't throw {@link HoldfastException}, so they throw an {@link
 * UncheckedIOException} that has it as its cause. A call that fails doesn't count as a hold. After
 * the lock is lost, re-entry and the outermost {@link #unlock} fail with the cause {@link
 * LockLostException}. The object can then be locked again.
 */
public final class DistributedLock implements Lock {
  private final Client client;
  private final Log log;
  private final String name;
  private final LockOptions options;
  // Its owner is the one thread that holds the cell's lock or waits for it.
  private final ReentrantLock local = new ReentrantLock(true);
  private Grant grant; // guarded by local

  /** Asks the cell for the lock. Gives null if it stays taken. */
  private interface Acquire<E extends Exception> {
    Grant run() throws E;
  }

  DistributedLock(Client client, Log log, String name, LockOptions options) {
    this.client = client;
    this.log = log;
    this.name = name;
    this.options = options;
  }

  /**
   * Waits for the lock. An interrupt doesn't cancel the wait, and the thread's interrupt status
   * stays set.
   */
  @Override
  public void lock() {
    local.lock();
    enter(() -> acquireUninterruptibly(Client.FOR_EVER_MS));
  }

  @Override
  public void lockInterruptibly() throws InterruptedException {
    local.lockInterruptibly();
    enter(() -> acquire(Client.FOR_EVER_MS));
  }

  /**
   * Acquires the lock if it is free. It waits for the cell's response, as {@link
   * Client#tryLock(String)} does, and ignores interrupts.
   */
  @Override
  public boolean tryLock() {
    return local.tryLock() && enter(() -> acquireUninterruptibly(0));
  }

  /**
   * Waits for the lock for at most this time, which covers both this object's other threads and the
   * cell. The call can take longer by the time that the cell needs to respond. If the cell doesn't
   * respond, the call logs a warning and returns false 0.5 s after the timeout, and after 2 s at
   * the earliest. With a time of zero or less, it waits for the cell as {@link #tryLock()} does.
   */
  @Override
  public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
    long beganNs = System.nanoTime();
    long timeoutNs = unit.toNanos(time);
    return local.tryLock(time, unit)
        && enter(() -> timeoutNs <= 0 ? acquire(0) : acquireWithin(timeoutNs, beganNs));
  }

  /**
   * Ends one hold. The outermost call releases the lock, and waits up to 10 s for the cell to
   * confirm that, also if the thread is interrupted. An unconfirmed release is not an error.
   *
   * @throws IllegalMonitorStateException if this thread doesn't own the lock
   * @throws UncheckedIOException from the outermost call, if the lock was lost; the thread then no
   *     longer owns it
   */
  @Override
  public void unlock() {
    Grant held = grant();
    try {
      if (local.getHoldCount() == 1) {
        grant = null;
        CompletableFuture<Void> released = held.release();
        whenDone(released).acquireUninterruptibly();
        if (failureOf(released) instanceof LockLostException loss) {
          throw unchecked(loss);
        }
      }
    } finally {
      local.unlock();
    }
  }

  /**
   * Returns the grant, for its fencing token and its loss signal. It is the same until the
   * outermost {@link #unlock}, also after a loss. Don't release it yourself.
   *
   * @throws IllegalMonitorStateException if this thread doesn't own the lock
   */
  public Grant grant() {
    if (!local.isHeldByCurrentThread()) {
      throw new IllegalMonitorStateException(
          "this thread doesn't own the lock " + Json.write(name));
    }
    return grant;
  }

  /** Always throws UnsupportedOperationException. */
  @Override
  public Condition newCondition() {
    throw new UnsupportedOperationException("a DistributedLock has no conditions");
  }

  /** The caller has just taken a hold of the local lock, which it keeps only if this succeeds. */
  private <E extends Exception> boolean enter(Acquire<E> acquire) throws E {
    boolean hasEntered = false;
    try {
      if (local.getHoldCount() == 1) {
        grant = acquire.run();
      } else if (!grant.held()) {
        throw unchecked(grant.whyNotHeld());
      }
      hasEntered = grant != null;
      return hasEntered;
    } finally {
      if (!hasEntered) {
        local.unlock();
      }
    }
  }

  private Grant acquireWithin(long timeoutNs, long beganNs) throws InterruptedException {
    long leftNs = Math.max(timeoutNs - (System.nanoTime() - beganNs), 0);
    try {
      // Both this division and the client's clock round down, and the wait must not be too short.
      return acquire(TimeUnit.NANOSECONDS.toMillis(leftNs) + 2);
    } catch (UncheckedIOException error) {
      if (System.nanoTime() - beganNs < timeoutNs
          || !HoldfastException.hasCode(error.getCause(), "unavailable")) {
        throw error;
      }
      log.warn("tryLock of " + Json.write(name) + " timed out: " + error.getMessage());
      return null;
    }
  }

  private Grant acquire(long timeoutMs) throws InterruptedException {
    CompletableFuture<Grant> granted = client.start(name, options, timeoutMs, Runnable::run);
    try {
      whenDone(granted).acquire();
    } catch (InterruptedException interrupted) {
      Client.giveUp(granted);
      throw interrupted;
    }
    return resultOf(granted);
  }

  private Grant acquireUninterruptibly(long timeoutMs) {
    CompletableFuture<Grant> granted = client.start(name, options, timeoutMs, Runnable::run);
    whenDone(granted).acquireUninterruptibly();
    return resultOf(granted);
  }

  /**
   * In a ForkJoinPool, the future's own get() and join() may run other tasks on the waiting thread.
   * If one of those called lock(), it would pass for the owner.
   */
  private static Semaphore whenDone(CompletableFuture<?> future) {
    var done = new Semaphore(0);
    future.whenComplete((result, error) -> done.release());
    return done;
  }

  private static Grant resultOf(CompletableFuture<Grant> done) {
    if (failureOf(done) instanceof HoldfastException error) {
      throw unchecked(error);
    }
    return done.join();
  }

  private static Throwable failureOf(CompletableFuture<?> done) {
    return done.handle((result, error) -> Loop.unwrap(error)).join();
  }

  private static UncheckedIOException unchecked(HoldfastException error) {
    return new UncheckedIOException(error.getMessage(), error);
  }
}
