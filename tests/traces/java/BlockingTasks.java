package holdfast;

import java.util.concurrent.Executor;

/** Replaces the package's callback threads with the loop. The player's callbacks never block. */
final class BlockingTasks implements Executor {
  BlockingTasks(Executor unused) {}

  @Override
  public void execute(Runnable task) {
    Loop.MAIN.execute(task);
  }
}
