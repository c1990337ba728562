package holdfast;

import java.util.ArrayList;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.DelayQueue;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.RunnableScheduledFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import java.util.function.Supplier;

/** The package's threads. All clients share them, and they end when there is nothing to do. */
final class Loop {
  private static final long IDLE_MS = 1000;
  // A delay near Long.MAX_VALUE ns can overflow in the JDK's queue, and hold up tasks that are due.
  private static final long LONGEST_DELAY_MS = TimeUnit.DAYS.toMillis(100 * 365);
  private static final DelayQueue<RunnableScheduledFuture<?>> URGENT = new DelayQueue<>();
  private static final ScheduledThreadPoolExecutor TIMERS = timers();

  /** The one thread that owns all state. Nothing blocks on it, and no user's code runs on it. */
  static final Executor MAIN = TIMERS;

  /** For what may block: requests, DNS, and users' code. None of them waits for another. */
  static final Executor BLOCKING = new ThreadPoolExecutor(0, Integer.MAX_VALUE, IDLE_MS,
      TimeUnit.MILLISECONDS, new SynchronousQueue<>(), daemons("holdfast-blocking"));

  /** For users' code that may interrupt its thread later, when a pool would have reused it. */
  static final Executor NEW_THREAD = task -> daemons("holdfast-work").newThread(task).start();

  /** For the work of the HTTP clients. */
  static final Workers HTTP = new Workers(fixed(4, "holdfast-http"));

  /** The same for renewals, which must not queue behind the handshakes of other requests. */
  static final Workers RENEWALS = new Workers(fixed(2, "holdfast-renew"));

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

  /** Begins the work on the main thread. */
  static <T> CompletableFuture<T> start(Supplier<CompletableFuture<T>> work) {
    return CompletableFuture.supplyAsync(work, MAIN).thenCompose(Function.identity());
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
    var timers = new ScheduledThreadPoolExecutor(1, daemons("holdfast")) {
      @Override
      protected void beforeExecute(Thread thread, Runnable next) {
        var due = new ArrayList<Runnable>();
        URGENT.drainTo(due);
        due.forEach(Runnable::run); // a future runs only once, so its own turn does nothing
      }
    };
    timers.setRemoveOnCancelPolicy(true);
    timers.setKeepAliveTime(IDLE_MS, TimeUnit.MILLISECONDS);
    return endingWhenIdle(timers);
  }

  private static Executor fixed(int threads, String name) {
    return endingWhenIdle(new ThreadPoolExecutor(threads, threads, IDLE_MS, TimeUnit.MILLISECONDS,
        new LinkedBlockingQueue<>(), daemons(name)));
  }

  private static <T extends ThreadPoolExecutor> T endingWhenIdle(T pool) {
    pool.allowCoreThreadTimeOut(true);
    return pool;
  }

  private static ThreadFactory daemons(String name) {
    return task -> {
      var thread = new Thread(task, name);
      thread.setDaemon(true);
      return thread;
    };
  }
}
