package holdfast;

import java.util.List;
import java.util.Map;
import java.util.Set;

/** One try that renews some leases. */
final class Renewal {
  // Behind a round robin any try may hang, so a lease with so little time left gets more of them.
  private static final int HURRY_WITHIN_BEATS = 4;

  final List<Lease> leases;
  final boolean isBatch;
  final long beatMs;
  final Try attempt;

  /** The earlier tries for its first lease. */
  final int misses;

  /** When it is overdue, or the pause after its failure ends. */
  long untilMs;

  /** A probe is never current. It only dials, and finds out what an address takes. */
  boolean isProbe;

  /** Then its pause delays only its own leases. */
  boolean isAnswered;

  private final List<Set<String>> tokens; // of each lease, when the try was sent

  Renewal(Connections connections, Endpoint.Target target, List<Lease> leases, boolean isBatch) {
    this.leases = leases;
    this.isBatch = isBatch;
    beatMs = leases.stream().mapToLong(lease -> lease.beatMs).min().orElseThrow();
    misses = leases.get(0).misses;
    tokens = leases.stream().map(lease -> Set.copyOf(lease.tokens)).toList();
    List<String> ids = leases.stream().map(lease -> lease.id).toList();
    attempt = connections.send(target, isBatch
        ? new Request("POST", "/v1/renew", Map.of("sessions", ids), 0)
        : new Request("POST", leases.get(0).path + "/renew", Map.of(), 0));
    boolean hurries = leases.get(0).deadlineMs() < attempt.sentMs + HURRY_WITHIN_BEATS * beatMs;
    untilMs = attempt.sentMs + (misses > 0 ? Pace.jitter(hurries ? beatMs / 2 : beatMs) : beatMs);
  }

  /** Gives each lease its result. Returns the results that settle nothing. */
  List<Answer> apply(Answer answer) {
    List<Answer> results = isBatch ? answer.objects("results") : List.of(answer);
    for (int i = 0; i < results.size(); i++) {
      if (results.get(i).settlesRenewal()) {
        leases.get(i).learn(tokens.get(i), results.get(i));
      } else {
        leases.get(i).failure = results.get(i).error();
      }
    }
    return results.stream().filter(result -> !result.settlesRenewal()).toList();
  }
}
