package holdfast;

import holdfast.Endpoint.Target;
import java.util.List;
import java.util.function.Supplier;

/**
 * Knows which of the client's own targets is the leader, where a change needs the fewest round
 * trips. Followers name it in their responses. A wrong hint costs only time, because every node
 * accepts every request.
 */
final class LeaderHint {
  // A follower notices a frozen leader after about 650 ms, and the client must not be slower.
  private static final long PATIENCE_MS = 250;
  private static final long FIRST_PAUSE_MS = 1000;
  private static final long LONGEST_PAUSE_MS = 30_000;

  private final Router router;
  private final Supplier<String> cellId; // gives null until the client has established its cell
  private final boolean isEnabled;
  private Target leader; // or null
  private long checkTookMs;
  private Target checking; // or null
  private boolean namesAnother; // that target, since its check began
  private long pausedAtMs = Long.MIN_VALUE;
  private String unreachable; // the address that failed the latest check, or null
  private int failures; // consecutive failed checks of that address
  private long unreachablePauseMs;

  LeaderHint(Router router, Supplier<String> cellId) {
    this.router = router;
    this.cellId = cellId;
    // TLS changes the client's identity, and a session accepts only the identity that opened it.
    isEnabled = router.endpoints.stream().map(Endpoint::usesTls).distinct().count() == 1;
  }

  /** Null without a hint, and if the leader's name no longer resolves to its address. */
  Target target() {
    return leader != null && leader.endpoint().targets().contains(leader) ? leader : null;
  }

  /** How long an attempt at the leader may take, apart from its wait, before it is overdue. */
  long patienceMs(long usualMs) {
    return Math.min(usualMs, PATIENCE_MS + checkTookMs);
  }

  void onResponse(Target from, Transport.Response response) {
    String id = cellId.get();
    boolean isOwnCell = id != null && (response.cell().isEmpty() || response.cell().equals(id));
    if (!isEnabled || response.leader().isEmpty() || !isOwnCell) {
      return;
    }
    String address = response.leader();
    List<Target> named = router.targets().stream().filter(each -> each.isAt(address)).toList();
    if (!named.contains(from)) {
      dropIfAt(from);
      namesAnother |= from.equals(checking);
    }
    if (!named.isEmpty() && (leader == null || !named.contains(leader)) && mayCheck(address)) {
      int turn = address.equals(unreachable) ? failures : 0; // the addresses of a name take turns
      check(named.get(turn % named.size()), address, id);
    }
  }

  /** For a target that has failed an attempt, or may have. */
  void dropIfAt(Target target) {
    if (target.equals(leader)) {
      leader = null;
      pausedAtMs = Clock.nowMs();
    }
  }

  private boolean mayCheck(String address) {
    long pauseMs = address.equals(unreachable) ? unreachablePauseMs : FIRST_PAUSE_MS;
    return checking == null && Clock.nowMs() >= pausedAtMs + pauseMs
        && !router.isShortOfDescriptors();
  }

  /** No caller waits for this, so a leader behind a firewall delays nobody. */
  private void check(Target target, String address, String id) {
    checking = target;
    namesAnother = false;
    Try attempt = Survey.askForStatus(router, target);
    attempt.answer.whenComplete((status, error) -> {
      checking = null;
      if (status != null && status.text("cell").equals(id) && !namesAnother) {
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
