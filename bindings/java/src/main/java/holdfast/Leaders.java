package holdfast;

import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;

/** A client's calls of lead() and register(), which close() shuts down first. */
final class Leaders {
  // How long close() waits for the calls to return.
  private static final long SHUT_DOWN_WITHIN_MS = 10_000;

  /** The parent of all campaigns. It ends when close() begins. */
  final Scope campaigns;

  private final Set<LeaderLoop> loops = ConcurrentHashMap.newKeySet();
  private final CountDownLatch closing = new CountDownLatch(1);
  private final AtomicReference<Long> waitUntilMs = new AtomicReference<>();

  Leaders(Scope clientScope) {
    campaigns = new Scope(clientScope);
  }

  /** The loop must check isClosing() afterwards, or shutDown() may miss it. */
  void add(LeaderLoop loop) {
    loops.add(loop);
  }

  void remove(LeaderLoop loop) {
    loops.remove(loop);
  }

  boolean isClosing() {
    return closing.getCount() == 0;
  }

  /** Sleeps for this time, or until close() begins. */
  void pause(long ms) throws InterruptedException {
    closing.await(ms, TimeUnit.MILLISECONDS);
  }

  /**
   * Tells all calls to stop, and waits for them despite an interrupt, except for one whose work is
   * the caller. Concurrent callers share one time limit.
   */
  void shutDown() {
    closing.countDown();
    waitUntilMs.compareAndSet(null, Clock.awakeMs() + SHUT_DOWN_WITHIN_MS);
    if (loops.isEmpty()) {
      return;
    }
    Loop.MAIN.execute(() -> campaigns.end(HoldfastException.closed()));
    boolean wasInterrupted = false;
    for (LeaderLoop loop : loops) {
      while (!loop.isWorkOnThisThread()) {
        try {
          loop.awaitReturn(waitUntilMs.get() - Clock.awakeMs());
          break;
        } catch (InterruptedException interrupted) {
          wasInterrupted = true;
        }
      }
    }
    if (wasInterrupted) {
      Thread.currentThread().interrupt();
    }
  }

  /** Leaves the leases of all work that is still running to expire. It runs on the loop. */
  void leaveUnfinishedWork() {
    loops.forEach(LeaderLoop::leaveIfWorking);
  }
}
