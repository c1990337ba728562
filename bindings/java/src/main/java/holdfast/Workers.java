package holdfast;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;

/**
 * An executor for HTTP clients that detects when it is behind. A cold JVM with little CPU needs
 * seconds for a handshake. Retries would add more handshakes, until none finishes in time.
 */
final class Workers implements Executor {
  /** A task that takes longer than this, including queueing, puts the executor behind. */
  static final long SLOW_MS = 100;

  private final Executor threads;
  private final Map<Object, Long> pendingSinceMs = new ConcurrentHashMap<>();
  private volatile long behindUntilMs;

  Workers(Executor threads) {
    this.threads = threads;
  }

  @Override
  public void execute(Runnable task) {
    var key = new Object();
    pendingSinceMs.put(key, Clock.awakeMs());
    threads.execute(() -> {
      try {
        task.run();
      } finally {
        long nowMs = Clock.awakeMs();
        if (nowMs > pendingSinceMs.remove(key) + SLOW_MS) {
          // Stay behind for long enough to find out whether the next task is slow too.
          behindUntilMs = nowMs + 2 * SLOW_MS;
        }
      }
    });
  }

  boolean isBehind() {
    long nowMs = Clock.awakeMs();
    return nowMs < behindUntilMs
        || pendingSinceMs.values().stream().anyMatch(sinceMs -> nowMs > sinceMs + SLOW_MS);
  }
}
