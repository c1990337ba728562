package holdfast;

import java.util.List;
import java.util.Map;
import java.util.Set;

/** One attempt to renew one or more leases. */
final class Renewal {
  // Within this many attempt timeouts of the lease's deadline, retry twice as fast.
  static final int HURRY_WITHIN_TIMEOUTS = 4;

  final Connections connections; // the renewer's own, unless the attempt borrows a connection
  final List<Lease> leases;
  final boolean isBatch;
  final long attemptTimeoutMs;
  final Attempt attempt;

  /** The number of earlier attempts for its first lease. */
  final int misses;

  /** When the attempt becomes overdue, or the backoff after its failure ends. */
  long untilMs;

  /**
   * A probe is an extra attempt that opens a connection or tests for batch support. It doesn't
   * count against the limit on renewals, or delay the regular attempts of its lease.
   */
  boolean isProbe;

  /**
   * True if the cell processed the renewal. It then no longer counts against the limit on
   * concurrent renewals, so its backoff doesn't delay other leases.
   */
  boolean isAnswered;

  /** True if the attempt failed before it had a connection. */
  boolean isUnconnected;

  private final List<Set<String>> tokens; // each lease's tokens when the attempt was sent

  Renewal(Connections connections, Endpoint.Target target, List<Lease> leases, boolean isBatch) {
    this.connections = connections;
    this.leases = leases;
    this.isBatch = isBatch;
    attemptTimeoutMs =
        leases.stream().mapToLong(lease -> lease.attemptTimeoutMs).min().orElseThrow();
    misses = leases.get(0).misses;
    tokens = leases.stream().map(lease -> Set.copyOf(lease.tokens)).toList();
    List<String> ids = leases.stream().map(lease -> lease.id).toList();
    attempt = connections.send(target, isBatch
        ? new Request("POST", "/v1/renew", Map.of("sessions", ids), 0)
        : new Request("POST", leases.get(0).path + "/renew", Map.of(), 0));
    boolean hurries =
        leases.get(0).deadlineMs() < attempt.sentMs + HURRY_WITHIN_TIMEOUTS * attemptTimeoutMs;
    untilMs = attempt.sentMs + (misses > 0
        ? Pace.jitter(hurries ? attemptTimeoutMs / 2 : attemptTimeoutMs) : attemptTimeoutMs);
  }

  /** Applies each lease's result. Returns the results that neither renew nor end a lease. */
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
