package holdfast;

import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** Creates threads. At the process's thread limit, starting one throws OutOfMemoryError. */
final class Threads {
  /** An idle thread exits after this time, unless Loop keeps it. */
  static final long IDLE_MS = 1000;

  private static final ThreadPoolExecutor ON_DEMAND = new ThreadPoolExecutor(0, Integer.MAX_VALUE,
      IDLE_MS, TimeUnit.MILLISECONDS, new SynchronousQueue<>(), daemons("holdfast-blocking"));

  private Threads() {}

  /** Runs the task at once, on an idle or new thread. Returns false if there is none. */
  static boolean tryRun(Runnable task) {
    try {
      ON_DEMAND.execute(task);
      return true;
    } catch (OutOfMemoryError noThread) {
      return false;
    }
  }

  static boolean canStart() {
    try {
      Thread probe = daemons("holdfast-probe").newThread(() -> { });
      probe.start();
      // Wait for the probe to exit, because it may occupy the last thread that the limit allows.
      probe.join();
    } catch (OutOfMemoryError noThread) {
      return false;
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    }
    return true;
  }

  /** A pool that never rejects a task, because that would shut an HttpClient down permanently. */
  static ThreadPoolExecutor fixed(int threads, String name) {
    var pool = new ThreadPoolExecutor(threads, threads, IDLE_MS, TimeUnit.MILLISECONDS,
        new LinkedBlockingQueue<>(), daemons(name)) {
      @Override
      public void execute(Runnable task) {
        getQueue().add(task);
        try {
          prestartCoreThread();
        } catch (OutOfMemoryError noThread) {
          // The task stays queued until the pool has a thread for it.
        }
      }
    };
    pool.allowCoreThreadTimeOut(true);
    return pool;
  }

  /** The threads serve all callers, so they inherit no caller's InheritableThreadLocal values. */
  static ThreadFactory daemons(String name) {
    return task -> {
      var thread = new Thread(null, task, name, 0, false);
      // On newer JDKs, a thread that inherits no thread-local values doesn't inherit the context
      // class loader either.
      thread.setContextClassLoader(Thread.currentThread().getContextClassLoader());
      thread.setDaemon(true);
      return thread;
    };
  }
}
