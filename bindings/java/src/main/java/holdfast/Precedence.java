package holdfast;

import java.util.HashSet;
import java.util.Set;

/**
 * Keeps waiters from taking every descriptor that comes free. An opening fails after 30 s, and a
 * new change may have a timeout, whereas a waiter keeps its place in the queue without a poll.
 */
final class Precedence {
  // Polls yield to starved requests, except for the first POLL_WINDOW_MS of each POLL_CYCLE_MS.
  private static final long POLL_CYCLE_MS = 6000;
  private static final long POLL_WINDOW_MS = 1000; // a postponed poll asks again within this time

  // The unfinished requests, other than polls, of which an attempt has lacked a descriptor.
  private final Set<Request> starved = new HashSet<>();

  void onLackOfDescriptors(Request request) {
    if (!request.isPoll()) {
      starved.add(request);
    }
  }

  void onFinished(Request request) {
    starved.remove(request);
  }

  /**
   * True for a short poll while a request is starved, except in a recurring window. Without that
   * window, continuous load would keep a waiter from ever learning of its grant. All polls share
   * it, so that starved requests have the remaining time to themselves, however many waiters there
   * are. The long polls of the oldest waiters are never postponed.
   */
  boolean postpones(Request request) {
    return !starved.isEmpty() && request.isPoll() && !request.isLongWait()
        && Math.floorMod(Clock.nowMs(), POLL_CYCLE_MS) >= POLL_WINDOW_MS;
  }
}
