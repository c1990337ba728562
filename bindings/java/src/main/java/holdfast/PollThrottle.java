package holdfast;

import java.util.HashSet;
import java.util.Set;

/**
 * Keeps waiters' polls from taking every freed file descriptor. Other requests go first because
 * they have time limits, whereas a waiter keeps its place in the queue without polling.
 */
final class PollThrottle {
  // While a request other than a poll can't get a file descriptor, waiters' short polls are sent
  // only during one window in each cycle.
  private static final long POLL_CYCLE_MS = 6000;
  // Long enough for each postponed poll to be retried within the window.
  private static final long POLL_WINDOW_MS = 1000;

  // The unfinished requests, other than polls, that have failed to get a file descriptor.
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
   * Returns true for a short poll while another request lacks a file descriptor, except in a
   * recurring window. Without the window, a waiter might never learn of its grant under continuous
   * load. All polls share one window, so other requests get the remaining time however many waiters
   * there are. The long polls of the oldest waiters are never postponed.
   */
  boolean postpones(Request request) {
    return !starved.isEmpty() && request.isPoll() && !request.isLongWait()
        && Math.floorMod(Clock.nowMs(), POLL_CYCLE_MS) >= POLL_WINDOW_MS;
  }
}
