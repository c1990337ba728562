package holdfast;

import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;

/**
 * Warns once per hold if a thread waits for a lost {@link DistributedLock} that its owner hasn't
 * unlocked. The cell shows such a lock as free, so nothing else explains the wait. The loop calls
 * this class too, so it must not use a mutex.
 */
final class LostLockWatch {
  private record Owner(String lock, Grant grant, Thread thread, String threadName) {
    /** Virtual threads have no name by default, and their toString() takes a mutex. */
    @SuppressWarnings("deprecation") // threadId() requires Java 19
    String describeThread() {
      return threadName.isEmpty() ? "#" + thread.getId() : Messages.quoted(threadName);
    }
  }

  private final AtomicInteger waiters = new AtomicInteger();
  // The current owner. It is null once the owner has called unlock(), or has been reported.
  private final AtomicReference<Owner> unreported = new AtomicReference<>();

  /** The calling thread has become the owner. */
  void onLocked(String lock, Grant grant, Log log) {
    Thread thread = Thread.currentThread();
    unreported.set(new Owner(lock, grant, thread, thread.getName()));
    grant.afterLoss = () -> check(log);
    if (!grant.held()) { // it may have been lost before afterLoss was set
      Loop.MAIN.execute(grant.afterLoss);
    }
  }

  /** Call this before the release, which would otherwise look like a loss. */
  void onUnlocking() {
    unreported.set(null);
  }

  /** A thread other than the owner is about to compete for the lock. */
  void beginWait(Log log) {
    waiters.incrementAndGet();
    check(log);
  }

  void endWait() {
    waiters.decrementAndGet();
  }

  private void check(Log log) {
    Owner owner = unreported.get();
    if (owner != null && waiters.get() > 0 && !owner.grant.held()
        && unreported.compareAndSet(owner, null)) {
      // Log asynchronously, because a slow logger must not delay tryLock().
      Loop.MAIN.execute(() -> log.enqueue("lock " + Messages.quoted(owner.lock)
          + " was lost, but other threads can't acquire it until its owner, thread "
          + owner.describeThread() + ", calls unlock()"
          + (owner.thread.isAlive() ? "" : "; that thread has terminated")));
    }
  }
}
