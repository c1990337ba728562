package holdfast;

import java.time.ZoneId;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;

/** Logs warnings. Those about renewals and losses are rate-limited and asynchronous. */
final class Log {
  private static final long WINDOW_MS = 10_000;
  private static final int LOSSES_IN_A_WINDOW = 10;
  private static final int MAX_NAMED_LOCKS = 3;
  private static final int MAX_QUEUED = 64;
  private static final long FLUSH_WITHIN_MS = 1000;

  private final System.Logger logger;
  private final Executor writer = Threads.withCallersLoader(Loop.BLOCKING);
  private CompletableFuture<Void> written = CompletableFuture.completedFuture(null);
  private int queued;
  private long overdueAtMs = -WINDOW_MS;
  private boolean hasNamedLocks; // the last warning about an overdue renewal named a lock
  private int losses;
  private Future<?> window = CompletableFuture.completedFuture(null);

  Log(System.Logger logger) {
    this.logger = logger;
  }

  static Log toSystemLogger() {
    // Load the time zones now, for the logger's timestamps. If the first load failed for lack of a
    // file descriptor, the JVM would never retry it.
    ZoneId.systemDefault().getRules();
    return new Log(System.getLogger("holdfast"));
  }

  /** Calls the logger on this thread, which must not be the loop's. */
  void warn(String text) {
    try {
      if (logger != null) {
        logger.log(System.Logger.Level.WARNING, "holdfast: " + text);
      }
    } catch (RuntimeException broken) {
      // A failing logger can't be reported anywhere else.
    }
  }

  /**
   * Warns once per window. A warning without a lock, as for an idle session, doesn't suppress one
   * that names locks.
   */
  void overdue(List<String> locks, String causes) {
    if (Clock.nowMs() - overdueAtMs >= WINDOW_MS || !hasNamedLocks && !locks.isEmpty()) {
      overdueAtMs = Clock.nowMs();
      hasNamedLocks = !locks.isEmpty();
      enqueue("a renewal is overdue: " + describeRisk(locks)
          + (causes.isEmpty() ? "no response" : causes));
    }
  }

  private static String describeRisk(List<String> locks) {
    if (locks.size() <= 1) {
      return locks.isEmpty() ? "" : "lock " + Messages.quoted(locks.get(0)) + " is at risk: ";
    }
    List<String> named = locks.stream().limit(MAX_NAMED_LOCKS).map(Messages::quoted).toList();
    int more = locks.size() - named.size();
    return "locks " + String.join(", ", named) + (more > 0 ? " and " + more + " more" : "")
        + " are at risk: ";
  }

  void unanswered(String election, long ms, String causes) {
    enqueue("the observer of " + Messages.quoted(election) + " has had no response for "
        + ms / 1000 + " s" + (causes.isEmpty() ? "" : ": " + causes));
  }

  void stalledWrite(String lock, long ms, Throwable cause) {
    enqueue("a write under the lock " + Messages.quoted(lock) + " has been retried for " + ms / 1000
        + " s: " + Messages.printable(HoldfastException.describe(cause)));
  }

  void irreplaceable(Endpoint.Target target, Throwable refusal) {
    enqueue("a new connection was refused, so the client depends on its old one: " + target + ": "
        + Messages.printable(HoldfastException.describe(refusal)));
  }

  void lost(Answer.Hold hold, Throwable cause) {
    if (losses++ == 0) {
      window = Loop.after(WINDOW_MS, this::endWindow);
    }
    if (losses <= LOSSES_IN_A_WINDOW) {
      enqueue("lost the lock " + Messages.quoted(hold.lock()) + " (token " + hold.token() + "): "
          + HoldfastException.describe(cause));
    }
  }

  CompletableFuture<Void> flush() {
    endWindow();
    return new Scope().endAfter(FLUSH_WITHIN_MS, HoldfastException::closed)
        .run(scope -> scope.bound(written)).exceptionally(hangs -> null);
  }

  private void endWindow() {
    window.cancel(false);
    if (losses > LOSSES_IN_A_WINDOW) {
      enqueue("lost " + (losses - LOSSES_IN_A_WINDOW) + " more locks");
    }
    losses = 0;
  }

  /** Passes a warning from the loop's thread to the logger. */
  void enqueue(String text) {
    if (queued < MAX_QUEUED) {
      queued++;
      written = written.thenRunAsync(() -> warn(text), writer)
          .exceptionally(error -> null).thenRunAsync(() -> queued--, Loop.MAIN);
    }
  }
}
