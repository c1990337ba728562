package holdfast;

import holdfast.Endpoint.Target;
import java.util.List;
import java.util.function.Supplier;

/**
 * Tracks which of the client's addresses is the leader, where a change needs the fewest round
 * trips. Followers name the leader in their responses. A wrong hint costs only time, because every
 * node accepts every request.
 */
final class LeaderHint {
  // An attempt at the hinted leader must time out before a follower would detect that the leader is
  // hung (650 ms). Otherwise a stale hint would slow down a failover.
  private static final long PATIENCE_MS = 250;
  private static final long FIRST_PAUSE_MS = 1000;
  private static final long LONGEST_PAUSE_MS = 30_000;

  private final Router router;
  private final Supplier<String> cellId; // returns null until the client's cell is confirmed
  private Target leader; // null if there is no hint
  private long checkTookMs;
  private Target checking; // the target that is being checked, or null
  private boolean isFollower; // the checked target has named a leader during the check
  private long pausedAtMs = Long.MIN_VALUE;
  private String unreachable; // the address that failed the latest check, or null
  private int failures; // consecutive failed checks of that address
  private long unreachablePauseMs;

  LeaderHint(Router router, Supplier<String> cellId) {
    this.router = router;
    this.cellId = cellId;
  }

  /** Returns the leader's target, or null without a hint or if DNS no longer lists it. */
  Target target() {
    return leader != null && leader.endpoint().targets().contains(leader) ? leader : null;
  }

  /** Returns the timeout of an attempt that is sent to the hint, in addition to its waitMs. */
  long patienceMs(long usualMs) {
    return Math.min(usualMs, PATIENCE_MS + checkTookMs);
  }

  void onResponse(Target from, Transport.Response response) {
    String id = cellId.get();
    boolean isOwnCell = id != null && (response.cell().isEmpty() || response.cell().equals(id));
    if (response.leader().isEmpty() || !isOwnCell) {
      return;
    }
    String address = response.leader();
    List<Target> named = router.targets().stream().filter(each -> each.isAt(address)).toList();
    dropIfAt(from); // only followers send this header
    isFollower |= from.equals(checking);
    if (!named.isEmpty() && (leader == null || !named.contains(leader)) && mayCheck(address)) {
      int turn = address.equals(unreachable) ? failures : 0; // rotate through the name's addresses
      check(named.get(turn % named.size()), address, id);
    }
  }

  /** Drops the hint if it is this target, which seems to have failed or to be a follower. */
  void dropIfAt(Target target) {
    if (target.equals(leader)) {
      leader = null;
      pausedAtMs = Clock.nowMs();
    }
  }

  private boolean mayCheck(String address) {
    long pauseMs = address.equals(unreachable) ? unreachablePauseMs : FIRST_PAUSE_MS;
    return checking == null && Clock.nowMs() >= pausedAtMs + pauseMs
        && !router.isShortOfDescriptors() && !router.delay.isRecent();
  }

  /** Verifies a hint in the background, so that a leader behind a firewall delays no call. */
  private void check(Target target, String address, String id) {
    checking = target;
    isFollower = false;
    Attempt attempt = Survey.askForStatus(router, target);
    attempt.answer.whenComplete((status, error) -> {
      checking = null;
      if (status != null && status.text("cell").equals(id) && !isFollower) {
        leader = target;
        checkTookMs = Clock.nowMs() - attempt.sentMs;
        unreachable = null;
      } else {
        pausedAtMs = Clock.nowMs();
        failures = address.equals(unreachable) ? failures + 1 : 1;
        unreachablePauseMs = failures > 1
            ? Math.min(2 * unreachablePauseMs, LONGEST_PAUSE_MS) : FIRST_PAUSE_MS;
        unreachable = address;
      }
    });
  }
}
