package holdfast;

import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CompletionStage;
import java.util.function.Function;

/** One call of Client.withLockAsync(). It owns the grant from its arrival to its release. */
final class LockedWork<T> {
  private final Function<? super Grant, ? extends CompletionStage<T>> work;
  // The caller may complete this at any time, so the release must not depend on it.
  private final CompletableFuture<T> result = new CompletableFuture<>();

  LockedWork(Function<? super Grant, ? extends CompletionStage<T>> work) {
    this.work = Objects.requireNonNull(work, "work");
  }

  CompletableFuture<T> runAfter(CompletableFuture<Grant> granted) {
    result.whenComplete((value, error) -> granted.cancel(false));
    // If the grant is already there, the work must still not block the calling thread.
    granted.whenCompleteAsync((grant, error) -> {
      if (error != null) {
        result.completeExceptionally(error);
      } else if (result.isDone()) {
        Loop.MAIN.execute(grant::abandon);
      } else {
        start(grant);
      }
    }, Loop.NEW_THREAD);
    return result;
  }

  private void start(Grant grant) {
    try {
      Objects.requireNonNull(work.apply(grant), "the work returned null instead of a stage")
          .whenComplete((value, failure) -> finish(grant, value, failure));
    } catch (Throwable failure) {
      finish(grant, null, failure);
    }
  }

  /** Reports what try-with-resources would report for the same work. */
  private void finish(Grant grant, T value, Throwable failure) {
    grant.releaseAsync().whenComplete((done, error) -> {
      Throwable why = failure instanceof CompletionException && failure.getCause() != null
          ? failure.getCause() : failure;
      if (Loop.unwrap(error) instanceof LockLostException loss) {
        var copy = new LockLostException(loss.getCause()); // the work may have failed with `loss`
        if (why == null) {
          why = copy;
        } else {
          why.addSuppressed(copy);
        }
      }
      if (why == null) {
        result.complete(value);
      } else {
        result.completeExceptionally(why);
      }
    });
  }
}
