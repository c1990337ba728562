package holdfast;

import java.util.ArrayDeque;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;

/** A first-come, first-served semaphore that blocks no thread. */
final class AsyncSemaphore {
  private final Queue<CompletableFuture<Void>> waiting = new ArrayDeque<>();
  private int free;

  AsyncSemaphore(int count) {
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
    return turn.thenCompose(taken -> {
      var held = new Scope();
      // Release in a later task: a long queue of work that fails at once would overflow the stack.
      held.onEnd(() -> Loop.MAIN.execute(this::give));
      return held.run(own -> work.get());
    });
  }

  private void give() {
    if (waiting.isEmpty()) {
      free++;
    } else {
      waiting.remove().complete(null);
    }
  }
}
