package holdfast;

import java.util.HashSet;
import java.util.Set;

/**
 * Keeps waiters from taking every descriptor that comes free. An opening fails after 30 s, and a
 * new change may have a timeout, whereas a waiter keeps its place in the queue without a poll.
 */
final class Precedence {
  // The unfinished requests of which an attempt has lacked a descriptor.
  private final Set<Request> openings = new HashSet<>();
  private final Set<Request> changes = new HashSet<>();

  void onLackOfDescriptors(Request request) {
    if (request.unused != null) {
      openings.add(request);
    } else if (request.beginsChange) {
      changes.add(request);
    }
  }

  void onFinished(Request request) {
    openings.remove(request);
    changes.remove(request);
  }

  /** All acquires wait for starved openings, and polls also wait for starved changes. */
  boolean postpones(Request request) {
    return (!openings.isEmpty() || !changes.isEmpty() && !request.beginsChange)
        && request.isAcquire();
  }
}
