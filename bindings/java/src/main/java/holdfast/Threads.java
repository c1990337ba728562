package holdfast;

import java.security.PrivilegedAction;
import java.util.concurrent.Executor;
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

  /** A pool that accepts a task even if it can't start a thread. */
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

  /**
   * Returns an executor that runs the application's code with the calling thread's context class
   * loader, which the shared threads don't have.
   */
  static Executor withCallersLoader(Executor shared) {
    ClassLoader callers = Thread.currentThread().getContextClassLoader();
    return task -> shared.execute(() -> {
      Thread.currentThread().setContextClassLoader(callers);
      try {
        task.run();
      } finally {
        Thread.currentThread().setContextClassLoader(Threads.class.getClassLoader());
      }
    });
  }

  /**
   * The threads serve all callers, so they inherit no caller's InheritableThreadLocal values or
   * class loader. In a container, they may outlive the application that happened to start them.
   */
  private static ThreadFactory daemons(String name) {
    return task -> {
      Thread thread = withoutCallersClasses(() -> new Thread(null, task, name, 0, false));
      thread.setContextClassLoader(Threads.class.getClassLoader());
      thread.setDaemon(true);
      return thread;
    };
  }

  /**
   * Before Java 24, a new thread keeps the access control context of its creator, which refers to
   * the class loader of every method on the stack. A privileged action cuts that stack off.
   */
  @SuppressWarnings("removal")
  private static Thread withoutCallersClasses(PrivilegedAction<Thread> create) {
    return Runtime.version().feature() < 24
        ? java.security.AccessController.doPrivileged(create) : create.run();
  }
}
