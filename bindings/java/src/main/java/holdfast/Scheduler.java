package holdfast;

import java.util.SortedSet;
import java.util.concurrent.ConcurrentSkipListSet;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;

/**
 * Runs tasks one at a time, in the order in which they are due. Unlike the JDK's scheduled
 * executor, it accepts a task without taking a lock, provided that another one is pending.
 * Any thread may submit a task, but only another task may cancel it.
 */
final class Scheduler {
  private static final long LONGEST_DELAY_NS = Long.MAX_VALUE / 2; // so that no sum overflows

  private final Executor pool;
  private final long originNs = System.nanoTime();
  private final AtomicLong submissions = new AtomicLong();
  private final SortedSet<Task> urgent = new ConcurrentSkipListSet<>();
  private final SortedSet<Task> ordinary = new ConcurrentSkipListSet<>();
  private final AtomicBoolean isActive = new AtomicBoolean();
  private volatile Thread thread;

  private final class Task extends FutureTask<Void> implements Comparable<Task> {
    private final SortedSet<Task> queue;
    private final long dueNs;
    private final long sequence = submissions.getAndIncrement();

    Task(SortedSet<Task> queue, long delayMs, Runnable action) {
      super(action, null);
      this.queue = queue;
      long delayNs = TimeUnit.MILLISECONDS.toNanos(Math.max(delayMs, 0));
      dueNs = nowNs() + Math.min(delayNs, LONGEST_DELAY_NS);
    }

    @Override
    public boolean cancel(boolean mayInterrupt) {
      queue.remove(this);
      return super.cancel(mayInterrupt);
    }

    @Override
    public int compareTo(Task other) {
      return dueNs == other.dueNs
          ? Long.compare(sequence, other.sequence) : Long.compare(dueNs, other.dueNs);
    }
  }

  /** The scheduler occupies the pool's only thread for as long as any task is pending. */
  Scheduler(Executor pool) {
    this.pool = pool;
  }

  Future<?> after(long ms, Runnable action) {
    return submit(new Task(ordinary, ms, action));
  }

  Future<?> urgentlyAfter(long ms, Runnable action) {
    return submit(new Task(urgent, ms, action));
  }

  /** The task that is running doesn't count. */
  boolean hasPendingTasks() {
    return !urgent.isEmpty() || !ordinary.isEmpty();
  }

  boolean isCurrentThread() {
    return Thread.currentThread() == thread;
  }

  private Task submit(Task task) {
    task.queue.add(task);
    if (isActive.compareAndSet(false, true)) {
      activate();
    } else if (!isCurrentThread()) {
      LockSupport.unpark(thread);
    }
    return task;
  }

  private void activate() {
    try {
      pool.execute(this::runUntilEmpty);
    } catch (OutOfMemoryError heapIsFull) {
      isActive.set(false);
      throw heapIsFull;
    }
  }

  private void runUntilEmpty() {
    thread = Thread.currentThread();
    do {
      while (hasPendingTasks()) {
        try {
          runOrWait();
        } catch (OutOfMemoryError heapIsFull) {
          // The shortage may pass, and all leases depend on this thread.
        }
      }
      isActive.set(false);
      // A task that arrived just before that line has not activated the scheduler.
    } while (hasPendingTasks() && isActive.compareAndSet(false, true));
    // Forget the thread, which may now exit. The pool has only one, so the next run hasn't begun.
    thread = null;
  }

  private void runOrWait() {
    Thread.interrupted(); // an interrupted thread couldn't park
    long nowNs = nowNs();
    long nextNs = Math.min(firstDueNs(urgent), firstDueNs(ordinary));
    if (nextNs > nowNs) {
      LockSupport.parkNanos(this, nextNs - nowNs);
      return;
    }
    while (firstDueNs(urgent) <= nowNs) {
      runFirst(urgent);
    }
    if (firstDueNs(ordinary) <= nowNs) {
      runFirst(ordinary);
    }
  }

  private static long firstDueNs(SortedSet<Task> queue) {
    return queue.isEmpty() ? Long.MAX_VALUE : queue.first().dueNs;
  }

  private static void runFirst(SortedSet<Task> queue) {
    Task task = queue.first();
    try {
      queue.remove(task);
    } finally {
      task.run(); // remove() may run out of memory after it has taken effect
    }
  }

  private long nowNs() {
    return System.nanoTime() - originNs;
  }
}
