package holdfast;

import java.util.concurrent.Executor;
import java.util.concurrent.ThreadPoolExecutor;

/**
 * Runs tasks that may block, each on a separate thread. At the thread limit, they share one reserve
 * thread instead. It never rejects a task: a CompletableFuture would then fail, and run its
 * callbacks, on the submitting thread, which is usually the loop's.
 */
final class BlockingTasks implements Executor {
  private static final long RETRY_MS = 100;

  private final ThreadPoolExecutor reserve;
  private boolean isAtLimit; // accessed only on the loop's thread

  BlockingTasks(ThreadPoolExecutor reserve) {
    this.reserve = reserve;
  }

  @Override
  public void execute(Runnable task) {
    if (!Loop.isMainThread()) {
      Loop.MAIN.execute(() -> execute(task)); // callers must not take the locks inside the pools
    } else if (isAtLimit) {
      reserve.execute(task);
    } else if (!Threads.tryRun(task)) {
      isAtLimit = true;
      reserve.execute(task);
      Loop.after(RETRY_MS, this::retry);
    }
  }

  /** Tries to start threads again: the reserve thread's task may be waiting for a queued one. */
  private void retry() {
    isAtLimit = false;
    Runnable task;
    while (!isAtLimit && (task = reserve.getQueue().poll()) != null) {
      execute(task);
    }
  }
}
