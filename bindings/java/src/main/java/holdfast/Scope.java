package holdfast;

import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.function.Function;
import java.util.function.Supplier;

/** A cancellation scope. When it or any parent ends, its work fails with the given reason. */
final class Scope {
  private static final Throwable DONE = new Sentinel("the work has ended");

  private final Set<Runnable> listeners = new LinkedHashSet<>();
  private volatile Throwable reason;

  Scope(Scope... parents) {
    for (Scope parent : parents) {
      onEnd(parent.onEnd(() -> end(parent.reason)));
    }
  }

  /** Returns why the scope ended, or null. Any thread may call this. */
  Throwable reason() {
    return reason;
  }

  void end(Throwable why) {
    if (reason == null) {
      reason = why;
      List.copyOf(listeners).forEach(Runnable::run);
      listeners.clear();
    }
  }

  Scope endAfter(long ms, Supplier<Throwable> why) {
    Future<?> timer = Loop.after(ms, () -> end(why.get()));
    onEnd(() -> timer.cancel(false));
    return this;
  }

  /** Returns the action that removes the listener. */
  Runnable onEnd(Runnable listener) {
    if (reason == null) {
      listeners.add(listener);
    } else {
      listener.run();
    }
    return () -> listeners.remove(listener);
  }

  /** Runs the work in this scope, and ends the scope when the work completes. */
  <T> CompletableFuture<T> run(Function<Scope, CompletableFuture<T>> work) {
    try {
      return work.apply(this).whenComplete((result, error) -> end(DONE));
    } catch (LinkageError undeployed) {
      // A container loads no more classes for an undeployed application. The caller's error
      // handling must still run, or its lease would be renewed for ever.
      end(DONE);
      return CompletableFuture.failedFuture(undeployed);
    }
  }

  /** A copy of the future that fails as soon as the scope ends. */
  <T> CompletableFuture<T> bound(CompletableFuture<T> future) {
    CompletableFuture<T> copy = future.copy();
    Runnable remove = onEnd(() -> copy.completeExceptionally(reason));
    return copy.whenComplete((result, error) -> remove.run());
  }
}
