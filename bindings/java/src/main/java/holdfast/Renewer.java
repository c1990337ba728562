package holdfast;

import static holdfast.Pace.LONG_AGO;
import static holdfast.Pace.NEVER;

import java.util.ArrayList;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;

/**
 * Renews all leases of a client, and ends each at its deadline. A renewal is an ordinary request.
 * The next one starts on time even if it is still pending, because a lease counts from when its
 * renewal was sent (G11).
 */
final class Renewer {
  // Timers stop while the machine is suspended, so check the clock at least this often.
  private static final long SCAN_AT_LEAST_EVERY_MS = 250;
  private static final long SCAN_AT_MOST_EVERY_MS = 5;
  private static final int MAX_BATCH = 1000;

  /** A pending renewal. */
  private record Batch(List<Lease> leases, long beganMs, Scope scope) {
    /** False once each lease has ended, or has been extended by a later request. */
    boolean isWanted(long nowMs) {
      return leases.stream().anyMatch(lease -> lease.isAliveAt(nowMs) && lease.sentMs <= beganMs);
    }
  }

  private final Cell cell;
  private final Set<Lease> leases = new LinkedHashSet<>();
  private final Set<Batch> batches = new HashSet<>();
  private Future<?> timer = CompletableFuture.completedFuture(null);
  private long scannedAtMs = LONG_AGO;
  private long scanAtMs = NEVER;

  Renewer(Cell cell) {
    this.cell = cell;
  }

  /** Renews the lease when it is due, but not before this time. */
  void schedule(Lease lease, long notBeforeMs) {
    leases.add(lease);
    lease.notBeforeMs = notBeforeMs;
    scanBy(Math.max(lease.renewAtMs(), notBeforeMs));
  }

  void scanBy(long wantedMs) {
    long nowMs = Clock.nowMs();
    long atMs = Math.max(
        Math.min(wantedMs, nowMs + SCAN_AT_LEAST_EVERY_MS), scannedAtMs + SCAN_AT_MOST_EVERY_MS);
    if (atMs < scanAtMs) {
      scanAtMs = atMs;
      timer.cancel(false);
      timer = Loop.urgentlyAfter(atMs - nowMs, this::scan);
    }
  }

  private void scan() {
    long nowMs = Clock.nowMs();
    scannedAtMs = nowMs;
    scanAtMs = NEVER;
    if (leases.isEmpty() || cell.scope.reason() != null) {
      return;
    }
    scanBy(NEVER); // schedule first, so that renewals survive an OutOfMemoryError below
    leases.removeIf(lease -> !lease.isAliveAt(nowMs));
    var ripe = new ArrayList<Lease>(); // due or nearly due, which aligns the leases' renewal times
    boolean isDue = false;
    long nextMs = NEVER;
    for (Lease lease : leases) {
      for (long atMs : new long[] {lease.endMs(), lease.renewAtMs(), lease.notBeforeMs}) {
        nextMs = atMs > nowMs ? Math.min(nextMs, atMs) : nextMs;
      }
      if (nowMs >= lease.notBeforeMs && nowMs >= lease.sentMs + lease.renewEveryMs() / 2) {
        ripe.add(lease);
        isDue |= nowMs >= lease.renewAtMs();
      }
    }
    scanBy(nextMs);
    warnIfOverdue(nowMs);
    batches.stream().filter(batch -> !batch.isWanted(nowMs)).toList()
        .forEach(batch -> batch.scope.end(new CancellationException()));
    for (int from = 0; isDue && from < ripe.size(); from += MAX_BATCH) {
      start(List.copyOf(ripe.subList(from, Math.min(from + MAX_BATCH, ripe.size()))), nowMs);
    }
  }

  private void warnIfOverdue(long nowMs) {
    List<Lease> overdue = leases.stream().filter(lease -> isOverdue(lease, nowMs)).toList();
    if (!overdue.isEmpty()) {
      String causes = cell.outage.describe(); // without an outage, the cell may have denied it
      cell.log.overdue(overdue.stream().map(lease -> lease.lock).filter(lock -> lock != null)
          .toList(), causes.isEmpty() ? cell.outage.describe(overdue.get(0).failure) : causes);
    }
  }

  /** A lease that has joined an unanswered batch early counts as overdue early too. */
  private static boolean isOverdue(Lease lease, long nowMs) {
    long batchAtMs = lease.notBeforeMs - lease.renewEveryMs();
    long sinceMs = Math.min(lease.renewAtMs(), batchAtMs > lease.sentMs ? batchAtMs : NEVER);
    return nowMs >= sinceMs + 2 * Pace.patienceMs(lease.terms.ttlMs());
  }

  private void start(List<Lease> due, long nowMs) {
    List<String> ids = due.stream().map(lease -> lease.id).toList();
    long ttlMs = due.stream().mapToLong(lease -> lease.terms.ttlMs()).min().orElseThrow();
    var request = new Request("POST", "/v1/renew", Map.of("sessions", ids), ttlMs);
    request.isRenewal = true;
    request.check = answer -> checkBatch(answer, ids.size());
    request.onFailure = error -> due.forEach(lease -> lease.failure = error);
    List<Set<String>> known = due.stream().map(lease -> Set.copyOf(lease.tokens)).toList();
    var batch = new Batch(due, nowMs, new Scope());
    batches.add(batch);
    batch.scope.onEnd(() -> batches.remove(batch));
    batch.scope.run(scope -> cell.ask(request, scope))
        .thenAccept(answer -> apply(due, known, answer.objects("results")));
    due.forEach(lease -> lease.notBeforeMs = nowMs + lease.renewEveryMs());
  }

  private static String checkBatch(Answer answer, int sessions) {
    int results = answer.list("results").size();
    return answer.error() != null ? answer.error().getMessage() : results == sessions ? null
        : "the response to a batch of " + sessions + " sessions has " + results + " results";
  }

  private void apply(List<Lease> due, List<Set<String>> known, List<Answer> results) {
    for (int i = 0; i < due.size(); i++) {
      Lease lease = due.get(i);
      Answer result = results.get(i);
      if (result.settlesRenewal()) {
        lease.learn(known.get(i), result);
      } else {
        lease.failure = result.error();
        schedule(lease, Clock.nowMs() + Pace.jitter(Pace.patienceMs(lease.terms.ttlMs())));
      }
    }
  }
}
