package holdfast;

import java.util.Objects;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Executor;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Function;
import java.util.function.Supplier;

/** One call of Client.withLockAsync(). It owns the grant from its arrival to its release. */
final class LockedWork<T> {
  private final Function<? super Grant, ? extends CompletionStage<T>> work;
  private final Executor executor;
  // The caller may complete this at any time, so the release must not depend on it.
  private final CompletableFuture<T> result = new CompletableFuture<>();
  // Set by whichever comes first: the start of the work, or a reason to skip it.
  private final AtomicBoolean isDecided = new AtomicBoolean();

  LockedWork(Function<? super Grant, ? extends CompletionStage<T>> work, Executor executor) {
    this.work = Objects.requireNonNull(work, "work");
    this.executor = Objects.requireNonNull(executor, "executor");
  }

  /**
   * Returns the default executor, for one task. It isn't a pool, because the work may interrupt its
   * thread after returning. The caller creates the thread, which thus inherits its context.
   */
  static Executor newThread() {
    var submitted = new AtomicReference<Runnable>();
    var thread = new Thread(() -> submitted.get().run(), "holdfast-work");
    thread.setDaemon(true);
    return task -> {
      submitted.set(task);
      thread.start();
    };
  }

  CompletableFuture<T> runAfter(CompletableFuture<Grant> granted) {
    result.whenComplete((value, error) -> granted.cancel(false));
    // The executor may block or run the work itself, so neither the loop nor the caller calls it.
    granted.whenCompleteAsync((grant, error) -> {
      if (error != null) {
        result.completeExceptionally(error);
      } else {
        submit(grant);
      }
    }, Loop.callbacksOf(granted));
    return result;
  }

  private void submit(Grant grant) {
    // Skip the work on cancellation or loss, without waiting for the executor to run the task.
    result.whenComplete((value, error) -> skip(grant, CancellationException::new));
    grant.lost().thenRun(() -> skip(grant, grant::whyNotHeld));
    try {
      if (executor instanceof ThreadPoolExecutor pool && pool.isShutdown()) {
        // Its CallerRunsPolicy would discard the task silently.
        skip(grant, () -> new RejectedExecutionException("the executor has been shut down"));
      } else if (!isDecided.get()) {
        executor.execute(() -> startIfWanted(grant));
      }
    } catch (Throwable rejection) {
      skip(grant, () -> rejection);
    }
  }

  /** Unless the work has started, fails the call and releases the lock with no minimum hold. */
  private void skip(Grant grant, Supplier<Throwable> reason) {
    if (isDecided.compareAndSet(false, true)) {
      Throwable why = reason.get();
      boolean wasHeld = grant.held();
      CompletableFuture<Void> released = Loop.start(grant::abandon);
      // After a loss, don't wait for the release, because the cell may be unreachable.
      CompletableFuture<Void> ready = wasHeld ? released : CompletableFuture.completedFuture(null);
      ready.whenCompleteAsync(
          (done, error) -> result.completeExceptionally(why), Loop.callbacksOf(ready));
    }
  }

  /** Checks again for cancellation and loss, because submit()'s callbacks may run late. */
  private void startIfWanted(Grant grant) {
    if (result.isDone()) {
      skip(grant, CancellationException::new);
    } else if (!grant.held()) {
      skip(grant, grant::whyNotHeld);
    } else if (isDecided.compareAndSet(false, true)) {
      start(grant);
    }
  }

  private void start(Grant grant) {
    try {
      Objects.requireNonNull(work.apply(grant),
              "withLockAsync's function returned null instead of a CompletionStage")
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
        // Copy the loss: the work may have thrown this same exception, which can't suppress itself.
        var copy = grant.newLoss(loss.getCause());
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
