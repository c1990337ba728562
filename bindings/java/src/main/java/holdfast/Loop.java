package holdfast;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.DelayQueue;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.RunnableScheduledFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import java.util.function.Supplier;

/**
 * The package's threads, which all clients share. They start before the first request, and exit
 * only when no lease or request remains, because the process may reach its thread limit meanwhile.
 */
final class Loop {
  // A delay near Long.MAX_VALUE ns can overflow in the JDK's queue, and hold up tasks that are due.
  private static final long LONGEST_DELAY_MS = TimeUnit.DAYS.toMillis(100 * 365);
  private static final DelayQueue<RunnableScheduledFuture<?>> URGENT = new DelayQueue<>();
  private static final List<ThreadPoolExecutor> POOLS = new ArrayList<>();
  private static final ScheduledThreadPoolExecutor TIMERS = timers();

  /** The one thread that owns all state. Nothing blocks on it, and no user's code runs on it. */
  static final Executor MAIN = Loop::enqueue;

  /** For completing users' futures, and for calling their executors. */
  static final Executor CALLBACKS = new BlockingTasks(kept(1, "holdfast-callbacks"));

  /** For completing Grant.lost(), which must not wait for other callbacks at the thread limit. */
  static final Executor LOSSES = new BlockingTasks(kept(1, "holdfast-losses"));

  /** For DNS, the logger, and closing HTTP clients. */
  static final Executor BLOCKING = new BlockingTasks(kept(1, "holdfast-reserve"));

  /** For the work of the HTTP clients. */
  static final Workers HTTP = new Workers(kept(4, "holdfast-http"));

  /** The same for renewals, which must not queue behind the handshakes of other requests. */
  static final Workers RENEWALS = new Workers(kept(2, "holdfast-renew"));

  private static boolean keepsThreads; // guarded by the class's monitor

  private Loop() {}

  static Future<?> after(long ms, Runnable task) {
    return TIMERS.schedule(task, Math.min(ms, LONGEST_DELAY_MS), TimeUnit.MILLISECONDS);
  }

  /** Once due, the task overtakes all others: renewals must not queue behind a burst of calls. */
  static Future<?> urgentlyAfter(long ms, Runnable task) {
    var future = (RunnableScheduledFuture<?>) after(ms, task);
    URGENT.add(future);
    return future;
  }

  /** Begins the work on the main thread, or fails if the threads can't be started. */
  static synchronized <T> CompletableFuture<T> start(Supplier<CompletableFuture<T>> work) {
    if (!keepThreads()) {
      return CompletableFuture.failedFuture(new HoldfastException("unavailable",
          "the client can't start its threads: raise the process's thread or memory limit", null));
    }
    return CompletableFuture.supplyAsync(work, MAIN).thenCompose(Function.identity());
  }

  /** Closes a client. If the threads aren't running, it has no lease whose release to wait for. */
  static void close(Supplier<CompletableFuture<Void>> work) {
    if (keepThreads()) {
      start(work).join();
    } else {
      MAIN.execute(work::get);
    }
  }

  /**
   * Returns the executor that passes this outcome to users' code. After the last lease, there may
   * be no thread for that except the calling one, which must not be the main thread.
   */
  static Executor callbacksOf(CompletableFuture<?> outcome) {
    return outcome.isDone() && !keepThreads() ? Runnable::run : CALLBACKS;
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

  private static ScheduledThreadPoolExecutor timers() {
    var timers = new ScheduledThreadPoolExecutor(1, Threads.daemons("holdfast")) {
      @Override
      protected void beforeExecute(Thread thread, Runnable next) {
        var due = new ArrayList<Runnable>();
        URGENT.drainTo(due);
        due.forEach(Runnable::run); // a future runs only once, so its own turn does nothing
      }
    };
    timers.setRemoveOnCancelPolicy(true);
    timers.setKeepAliveTime(Threads.IDLE_MS, TimeUnit.MILLISECONDS);
    timers.allowCoreThreadTimeOut(true);
    POOLS.add(timers);
    return timers;
  }

  private static ThreadPoolExecutor kept(int threads, String name) {
    ThreadPoolExecutor pool = Threads.fixed(threads, name);
    POOLS.add(pool);
    return pool;
  }

  private static synchronized void enqueue(Runnable task) {
    try {
      TIMERS.execute(task);
    } catch (OutOfMemoryError error) {
      if (keepsThreads) {
        throw error; // the heap is full
      }
      // No lease or request depends on the task. It stays queued until the thread can start.
    }
  }

  /** Starts any missing threads, and keeps all until the loop is idle. False if one can't start. */
  private static synchronized boolean keepThreads() {
    if (!keepsThreads) {
      try {
        setKeepsThreads(true);
        POOLS.forEach(ThreadPoolExecutor::prestartAllCoreThreads);
        after(Threads.IDLE_MS, Loop::releaseThreadsIfIdle);
      } catch (OutOfMemoryError noThread) {
        setKeepsThreads(false);
      }
    }
    return keepsThreads;
  }

  /** While there is a lease or a request, a timer is always pending. */
  private static synchronized void releaseThreadsIfIdle() {
    if (TIMERS.getQueue().isEmpty()) {
      setKeepsThreads(false);
    } else {
      after(Threads.IDLE_MS, Loop::releaseThreadsIfIdle);
    }
  }

  private static void setKeepsThreads(boolean keeps) {
    keepsThreads = keeps;
    POOLS.forEach(pool -> pool.allowCoreThreadTimeOut(!keeps));
  }
}
