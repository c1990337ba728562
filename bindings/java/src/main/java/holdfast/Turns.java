package holdfast;

import java.util.ArrayDeque;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;

/** A semaphore that blocks no thread: first come, first served. */
final class Turns {
  private final Queue<CompletableFuture<Void>> waiting = new ArrayDeque<>();
  private int free;

  Turns(int count) {
    free = count;
  }

  <T> CompletableFuture<T> run(Scope scope, Supplier<CompletableFuture<T>> work) {
    var turn = new CompletableFuture<Void>();
    if (free > 0) {
      free--;
      turn.complete(null);
    } else {
      waiting.add(turn);
      Runnable remove = scope.onEnd(() -> {
        waiting.remove(turn);
        turn.completeExceptionally(scope.reason());
      });
      turn.thenRun(remove);
    }
    // Not at once: a long queue of work that fails at once would overflow the stack.
    return turn.thenCompose(
        taken -> work.get().whenComplete((result, error) -> Loop.MAIN.execute(this::give)));
  }

  private void give() {
    if (waiting.isEmpty()) {
      free++;
    } else {
      waiting.remove().complete(null);
    }
  }
}
