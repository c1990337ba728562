package holdfast;

import java.io.UncheckedIOException;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReentrantLock;

/**
 * A distributed lock with the interface of a reentrant {@link Lock}, owned by one thread at a time.
 *
 * <p>All objects that one client's {@link Client#getLock} returns for a name are the same lock.
 * Each object from {@link Client#reentrantLock} is a separate one, which contends with other
 * objects for the name as another process does, even in one thread. It has one owner at a time also
 * if its options are for a shared lock or a semaphore. Threads that use the same lock get the
 * memory synchronization of a {@link ReentrantLock}.
 *
 * <p>The methods of {@code Lock} can't throw {@link HoldfastException}, so they throw an {@link
 * UncheckedIOException} that has it as its cause. A call that fails doesn't count as a hold. After
 * the lock is lost, re-entry and the outermost {@link #unlock} fail with the cause {@link
 * LockLostException}. The object can then be locked again. If another thread tries to lock it
 * before that {@code unlock}, the client logs one warning that names the owner.
 */
public final class DistributedLock implements Lock {
  private final Client client;
  private final Log log;
  private final String name;
  private final LockOptions options;
  private final LocalLocks locals;

  /** Competes with this process's other threads. Returns true if it has locked the mutex. */
  private interface LockLocally<E extends Exception> {
    boolean run(Lock mutex) throws E;
  }

  /** Acquires the lock from the cell. Returns null if another holder keeps it. */
  private interface Acquire<E extends Exception> {
    Grant run() throws E;
  }

  DistributedLock(Client client, Log log, String name, LockOptions options, LocalLocks locals) {
    this.client = client;
    this.log = log;
    this.name = Objects.requireNonNull(name, "name");
    this.options = Objects.requireNonNull(options, "options");
    this.locals = locals;
  }

  /**
   * Waits for the lock. An interrupt doesn't cancel the wait, and the thread's interrupt status
   * stays set.
   */
  @Override
  public void lock() {
    enter(mutex -> {
      mutex.lock();
      return true;
    }, () -> acquireUninterruptibly(Client.FOR_EVER_MS));
  }

  @Override
  public void lockInterruptibly() throws InterruptedException {
    enter(mutex -> {
      mutex.lockInterruptibly();
      return true;
    }, () -> acquire(Client.FOR_EVER_MS));
  }

  /**
   * Acquires the lock if it is free. It waits for the cell's response, as {@link
   * Client#tryLock(String)} does, and ignores interrupts.
   */
  @Override
  public boolean tryLock() {
    return enter(Lock::tryLock, () -> acquireUninterruptibly(0));
  }

  /**
   * Waits for the lock for at most this time, which covers both this lock's other threads and the
   * cell. The call can take longer by the time that the cell needs to respond. If the cell doesn't
   * respond, the call logs a warning and returns false 0.5 s after the timeout, and after 2 s at
   * the earliest. With a time of zero or less, it waits for the cell as {@link #tryLock()} does.
   */
  @Override
  public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
    long beganNs = System.nanoTime();
    long timeoutNs = unit.toNanos(time);
    return enter(mutex -> mutex.tryLock(time, unit),
        () -> timeoutNs <= 0 ? acquire(0) : acquireWithin(timeoutNs, beganNs));
  }

  /**
   * Decrements the hold count. The outermost call releases the lock, and waits up to 10 s for the
   * cell to confirm that, even if the thread is interrupted. An unconfirmed release is not an
   * error.
   *
   * @throws IllegalMonitorStateException if this thread doesn't own the lock
   * @throws UncheckedIOException from the outermost call, if the lock was lost; the thread then no
   *     longer owns it
   */
  @Override
  public void unlock() {
    LocalLocks.Entry local = requireOwned();
    try {
      if (local.mutex.getHoldCount() == 1) {
        local.watch.onUnlocking();
        CompletableFuture<Void> released = local.grant.release();
        local.grant = null;
        whenDone(released).acquireUninterruptibly();
        if (failureOf(released) instanceof LockLostException loss) {
          throw unchecked(loss);
        }
      }
    } finally {
      local.mutex.unlock();
      locals.release(name);
    }
  }

  /**
   * Returns true while this thread must still call {@link #unlock}, even if the lock was lost. To
   * learn whether it may still write, call {@link Grant#held} on the {@link #grant}.
   */
  public boolean isHeldByCurrentThread() {
    return locals.owned(name) != null;
  }

  /**
   * Returns the grant, for its fencing token and its loss signal. It is the same until the
   * outermost {@link #unlock}, also after a loss. Don't release it yourself.
   *
   * @throws IllegalMonitorStateException if this thread doesn't own the lock
   */
  public Grant grant() {
    return requireOwned().grant;
  }

  /** Always throws UnsupportedOperationException. */
  @Override
  public Condition newCondition() {
    throw new UnsupportedOperationException("DistributedLock doesn't support newCondition()");
  }

  private LocalLocks.Entry requireOwned() {
    LocalLocks.Entry local = locals.owned(name);
    if (local == null) {
      throw new IllegalMonitorStateException(
          "this thread doesn't own the lock " + Messages.quoted(name));
    }
    return local;
  }

  /** Increments the hold count. If it returns false or throws, it has changed nothing. */
  private <E extends Exception> boolean enter(LockLocally<E> lockLocally, Acquire<E> acquire)
      throws E {
    LocalLocks.Entry local = locals.retain(name);
    boolean hasEntered = false;
    try {
      hasEntered = lockMutex(local, lockLocally) && obtainGrant(local, acquire);
      return hasEntered;
    } finally {
      if (!hasEntered) {
        locals.release(name);
      }
    }
  }

  private <E extends Exception> boolean lockMutex(
      LocalLocks.Entry local, LockLocally<E> lockLocally) throws E {
    if (local.mutex.isHeldByCurrentThread()) {
      return lockLocally.run(local.mutex);
    }
    try {
      local.watch.beginWait(log);
      return lockLocally.run(local.mutex);
    } finally {
      local.watch.endWait();
    }
  }

  /** The caller has just locked the mutex. This unlocks it again unless there is a grant. */
  private <E extends Exception> boolean obtainGrant(
      LocalLocks.Entry local, Acquire<E> acquire) throws E {
    boolean hasGrant = false;
    try {
      if (local.mutex.getHoldCount() == 1) {
        local.grant = acquire.run();
        if (local.grant != null) {
          local.watch.onLocked(name, local.grant, log);
        }
      } else if (!local.grant.held()) {
        throw unchecked(local.grant.whyNotHeld());
      }
      hasGrant = local.grant != null;
      return hasGrant;
    } finally {
      if (!hasGrant) {
        local.mutex.unlock();
      }
    }
  }

  private Grant acquireWithin(long timeoutNs, long beganNs) throws InterruptedException {
    long leftNs = Math.max(timeoutNs - (System.nanoTime() - beganNs), 0);
    try {
      // Add 2 ms, because both toMillis() and the client's clock round down.
      return acquire(TimeUnit.NANOSECONDS.toMillis(leftNs) + 2);
    } catch (UncheckedIOException error) {
      if (System.nanoTime() - beganNs < timeoutNs
          || !HoldfastException.hasCode(error.getCause(), "unavailable")) {
        throw error;
      }
      log.warn("tryLock of " + Messages.quoted(name) + " timed out: " + error.getMessage());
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
   * Returns a semaphore to wait on. In a ForkJoinPool, get() and join() may run other tasks on the
   * waiting thread. If one of those called lock(), it would be mistaken for the owner.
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
