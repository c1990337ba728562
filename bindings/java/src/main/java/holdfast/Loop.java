package holdfast;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Function;
import java.util.function.Supplier;

/**
 * The package's threads, which all clients share. They start before the first request, and exit
 * only when no lease, request or stream remains, because at the process's thread limit they
 * couldn't be started again.
 *
 * <p>While there is a lease, renewals must share no mutex with callers. Unlocking a mutex wakes
 * only one waiter. If that is a caller's virtual thread, a renewal would wait until the virtual
 * thread gets a carrier thread.
 */
final class Loop {
  private static final List<ThreadPoolExecutor> POOLS = new ArrayList<>();
  private static final Scheduler SCHEDULER = new Scheduler(kept(1, "holdfast"));

  /** The loop: the one thread that owns all state. It never blocks or runs application code. */
  static final Executor MAIN = task -> after(0, task);

  private static final Executor CALLBACKS = new BlockingTasks(kept(1, "holdfast-callbacks"));

  /** Completes Grant.lost(), which must not wait for other callbacks at the thread limit. */
  static final Executor LOSSES = new BlockingTasks(kept(1, "holdfast-losses"));

  /** Runs DNS lookups and the logger. */
  static final Executor BLOCKING = new BlockingTasks(kept(1, "holdfast-reserve"));

  /** Runs the Poller, which reads and writes all sockets. */
  static final Executor IO = kept(1, "holdfast-io");

  static final Executor HANDSHAKES = kept(2, "holdfast-tls");

  /** Parses large responses, which would delay renewals on the loop. */
  static final Executor PARSER = kept(1, "holdfast-parser");

  // Guards changes of keepsThreads. No thread starts to wait for it while keepsThreads is true.
  private static final Lock LIFECYCLE = new ReentrantLock();
  // The calls of start() that may have checked keepsThreads, but not yet queued their work.
  private static final AtomicInteger STARTING_CALLS = new AtomicInteger();
  private static volatile boolean keepsThreads;

  private Loop() {}

  static Future<?> after(long ms, Runnable task) {
    return SCHEDULER.after(ms, task);
  }

  /** Once due, the task overtakes all others: renewals must not queue behind a burst of calls. */
  static Future<?> urgentlyAfter(long ms, Runnable task) {
    return SCHEDULER.urgentlyAfter(ms, task);
  }

  static boolean isMainThread() {
    return SCHEDULER.isCurrentThread();
  }

  /** Begins the work on the main thread, or fails if the threads can't be started. */
  static <T> CompletableFuture<T> start(Supplier<CompletableFuture<T>> work) {
    STARTING_CALLS.incrementAndGet();
    try {
      if (keepThreads()) {
        return CompletableFuture.supplyAsync(work, MAIN).thenCompose(Function.identity());
      }
    } finally {
      STARTING_CALLS.decrementAndGet();
    }
    return CompletableFuture.failedFuture(new HoldfastException("unavailable",
        "the client can't start its threads: raise the process's thread or memory limit", null));
  }

  /** Closes a client. If the threads can't start, no lease exists, so this doesn't wait. */
  static void close(Supplier<CompletableFuture<Void>> work) {
    if (keepThreads()) {
      start(work).join();
    } else {
      MAIN.execute(work::get);
    }
  }

  /** Returns the executor that completes the caller's futures, and calls its executors. */
  static Executor callbacks() {
    return Threads.withCallersLoader(CALLBACKS);
  }

  /**
   * Returns the executor that passes this outcome to application code. If the outcome is already
   * known and the package's threads can't be started, that is the calling thread. So don't call
   * this on the loop's thread.
   */
  static Executor callbacksOf(CompletableFuture<?> outcome) {
    return outcome.isDone() && !keepThreads() ? Runnable::run : callbacks();
  }

  static <T> T await(CompletableFuture<T> future) throws HoldfastException, InterruptedException {
    try {
      return future.get();
    } catch (ExecutionException failed) {
      if (failed.getCause() instanceof HoldfastException cause) {
        throw cause;
      }
      throw new IllegalStateException(failed.getCause());
    }
  }

  static Throwable unwrap(Throwable error) {
    return error instanceof CompletionException ? error.getCause() : error;
  }

  private static ThreadPoolExecutor kept(int threads, String name) {
    ThreadPoolExecutor pool = Threads.fixed(threads, name);
    POOLS.add(pool);
    return pool;
  }

  /** Starts missing threads, and keeps them until the loop is idle. False if one can't start. */
  private static boolean keepThreads() {
    if (keepsThreads) {
      return true;
    }
    LIFECYCLE.lock();
    try {
      if (!keepsThreads) {
        allowThreadsToExit(false);
        POOLS.forEach(ThreadPoolExecutor::prestartAllCoreThreads);
        after(Threads.IDLE_MS, Loop::checkForIdleness);
        keepsThreads = true;
      }
      return true;
    } catch (OutOfMemoryError noThread) {
      allowThreadsToExit(true);
      return false;
    } finally {
      LIFECYCLE.unlock();
    }
  }

  private static void checkForIdleness() {
    if (!releaseThreadsIfIdle()) {
      after(Threads.IDLE_MS, Loop::checkForIdleness);
    }
  }

  private static boolean releaseThreadsIfIdle() {
    if (!isIdle() || !LIFECYCLE.tryLock()) {
      return false;
    }
    try {
      // A concurrent start() either sees keepsThreads as false and restarts the threads, or is seen
      // by the second isIdle() below.
      keepsThreads = false;
      if (!isIdle()) {
        keepsThreads = true;
        return false;
      }
      allowThreadsToExit(true);
      return true;
    } finally {
      LIFECYCLE.unlock();
    }
  }

  /** While there is a lease, a request or a stream, a timer is always pending. */
  private static boolean isIdle() {
    return STARTING_CALLS.get() == 0 && !SCHEDULER.hasPendingTasks();
  }

  private static void allowThreadsToExit(boolean allows) {
    POOLS.forEach(pool -> pool.allowCoreThreadTimeOut(allows));
  }
}
