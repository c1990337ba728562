package holdfast;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;

/** Replaces the package's scheduler. It runs all tasks on the player's thread, in virtual time. */
final class Scheduler {
  private record Alarm(long atMs, boolean isOrdinary, Runnable action, Future<?> handle) {}

  private static final List<Alarm> ALARMS = new ArrayList<>(); // the next one is first

  Scheduler(Executor unused) {}

  /** Restarts the clock. Without its alarms, the previous trace's client never runs again. */
  static void reset() {
    ALARMS.clear();
    Clock.atMs = 0;
  }

  static void advance(long toMs) {
    while (!ALARMS.isEmpty() && ALARMS.get(0).atMs <= toMs) {
      Alarm next = ALARMS.remove(0);
      Clock.atMs = next.atMs;
      if (!next.handle.isCancelled()) {
        next.action.run();
      }
    }
    Clock.atMs = toMs;
  }

  Future<?> after(long ms, Runnable action) {
    return add(ms, true, action);
  }

  Future<?> urgentlyAfter(long ms, Runnable action) {
    return add(ms, false, action);
  }

  boolean hasPendingTasks() {
    return true;
  }

  boolean isCurrentThread() {
    return true;
  }

  private static Future<?> add(long ms, boolean isOrdinary, Runnable action) {
    var handle = new CompletableFuture<Void>();
    ALARMS.add(new Alarm(Clock.atMs + Math.max(ms, 0), isOrdinary, action, handle));
    ALARMS.sort(Comparator.comparing(Alarm::atMs).thenComparing(Alarm::isOrdinary));
    return handle;
  }
}
