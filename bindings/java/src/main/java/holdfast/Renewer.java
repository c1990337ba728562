package holdfast;

import holdfast.Endpoint.Target;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.stream.Stream;

/**
 * Renews all leases of a client, with one timer and a few dedicated connections.
 *
 * <p>A renewal is one attempt for one or more leases. It is "current" until its timeout. After that
 * it is overdue: it continues, but its leases are due again. Only current renewals are limited in
 * number, because behind a load balancer the attempts at one hung node would exhaust any limit.
 */
final class Renewer {
  private static final int MAX_BATCH = 1000;
  // A lease joins a batch only if its attempt timeout is at most this multiple of the first
  // lease's, because a large batch may be too slow for a lease with a short TTL.
  private static final int MAX_TIMEOUT_RATIO = 4;
  // Limits on current renewals. While the cell is unresponsive, more would only add handshakes.
  private static final Width USUAL_WIDTH = new Width(4, 64);
  private static final Width SILENT_WIDTH = new Width(1, 4);
  // Timers stop while the machine is suspended, so check the clock at least this often.
  private static final long LONGEST_SLEEP_MS = 250;
  private static final long SHORTEST_SLEEP_MS = 5; // each tick scans all leases
  // A tick that is STALL_MS late means that the process was paused. Responses may be waiting
  // unread, so wait CATCH_UP_MS before treating any renewal as overdue.
  private static final long STALL_MS = 50;
  private static final long CATCH_UP_MS = 20;
  private static final long KEEP_ALIVE_MS = 30_000; // newer JDKs' idle timeout for connections
  // For how many attempt timeouts a retry may be postponed while our own HTTP threads are behind. A
  // due lease has at least about ten such timeouts until its deadline.
  private static final int MAX_TIMEOUTS_BEHIND = 4;
  private static final int WARN_AFTER_TIMEOUTS = 2;
  private static final int CANCEL_AFTER_TIMEOUTS = 4;
  // For how many attempt timeouts other requests pause, so that the renewer can get a file
  // descriptor. A successful renewal ends the pause early.
  private static final int YIELD_FOR_TIMEOUTS = 10;

  private record Width(int batches, int singles) {}

  private final Router router;
  private final Log log;
  private final Connections connections;
  private final Set<Lease> leases = new LinkedHashSet<>();
  private final List<Lease> due = new ArrayList<>(); // the most urgent is last
  private final List<Lease> nearlyDue = new ArrayList<>(); // added to batches that have room
  private final Set<Renewal> current = new HashSet<>();
  private final Set<Renewal> underWay = new LinkedHashSet<>(); // the oldest is first
  private final Map<Target, BatchSupport> support = new HashMap<>();
  private Target connected; // the last address to respond, until it fails or is overdue
  private Width width = USUAL_WIDTH;
  private long sentAtMs = Long.MIN_VALUE;
  private long answeredAtMs = Long.MIN_VALUE;
  private long wakeAtMs = Long.MAX_VALUE;
  private Future<?> timer = CompletableFuture.completedFuture(null);
  private boolean isCatchingUp;
  private boolean isClosed;

  Renewer(Router router, Credentials credentials, Log log) {
    this.router = router;
    this.log = log;
    connections = new Connections(credentials, router.endpoints.get(0), Loop.RENEWALS,
        task -> Loop.urgentlyAfter(0, task), router.hint);
  }

  void add(Lease lease) {
    leases.add(lease);
    // Open the renewer's connection now, while a file descriptor is still available.
    if (Clock.nowMs() >= sentAtMs + KEEP_ALIVE_MS) {
      probe(router.choose(null), lease, true);
    }
    wakeBy(lease.renewAtMs);
  }

  /** Sends the next renewals there, and connects now, so that they don't wait for a handshake. */
  void moveTo(Target target) {
    if (!target.equals(connected) && !isClosed) {
      connected = null;
      leases.stream().findFirst().ifPresent(lease -> probe(target, lease, true));
    }
  }

  void wakeBy(long atMs) {
    long nowMs = Clock.nowMs();
    long ms = Math.min(Math.max(atMs - nowMs, SHORTEST_SLEEP_MS), LONGEST_SLEEP_MS);
    if (nowMs + ms < wakeAtMs && !isClosed) {
      wakeAtMs = nowMs + ms;
      timer.cancel(false);
      timer = Loop.urgentlyAfter(ms, this::tick);
    }
  }

  void close() {
    isClosed = true;
    due.clear();
    timer.cancel(false);
    connections.close();
  }

  private void tick() {
    long nowMs = Clock.nowMs();
    isCatchingUp = !isCatchingUp && nowMs > wakeAtMs + STALL_MS;
    wakeAtMs = Long.MAX_VALUE;
    if (leases.isEmpty() && underWay.isEmpty() && current.isEmpty()) {
      return;
    }
    wakeBy(Long.MAX_VALUE); // schedule first, so that renewals survive an OutOfMemoryError below
    wakeBy(isCatchingUp ? nowMs + CATCH_UP_MS : reviewRenewals(nowMs));
    wakeBy(reviewLeases(nowMs));
    startRenewals();
  }

  /** Handles overdue renewals, cancels unneeded ones, and returns when to check again. */
  private long reviewRenewals(long nowMs) {
    for (Renewal renewal : List.copyOf(current)) {
      if (nowMs < renewal.untilMs) {
        continue;
      }
      if (isDelayedHere(renewal, nowMs)) {
        renewal.untilMs = nowMs + renewal.attemptTimeoutMs / 4;
      } else if (current.remove(renewal) && underWay.contains(renewal)) {
        // Even a borrowed attempt closes only the renewer's idle connections. At a distant cell
        // every renewal is overdue, and each release would otherwise need a handshake.
        router.onOverdue(renewal.attempt, connections);
        router.outage.noteSilence(renewal.attempt.target);
        noteMiss(renewal);
      }
    }
    for (Renewal renewal : underWay) {
      if (nowMs >= renewal.untilMs && !isNeeded(renewal, nowMs)) {
        renewal.attempt.hangUp();
      }
    }
    return current.stream().mapToLong(renewal -> renewal.untilMs).min().orElse(Long.MAX_VALUE);
  }

  /** True if this process's HTTP threads are behind, so a retry would only add a handshake. */
  private static boolean isDelayedHere(Renewal renewal, long nowMs) {
    Attempt attempt = renewal.attempt;
    return attempt.isUnderWay() && attempt.target.endpoint().usesTls() && Loop.RENEWALS.isBehind()
        && nowMs < attempt.sentMs + MAX_TIMEOUTS_BEHIND * renewal.attemptTimeoutMs;
  }

  private boolean isNeeded(Renewal renewal, long nowMs) {
    Attempt attempt = renewal.attempt;
    // If a waiter's polls cancelled this attempt by extending the lease, the renewer would never
    // finish a handshake that takes longer than a poll, and would keep starting new ones.
    boolean isOldestHandshake = renewal == underWay.iterator().next()
        && attempt.target.endpoint().usesTls()
        && !renewal.connections.hasServedSince(attempt.sentMs);
    return renewal.leases.stream().anyMatch(lease -> lease.isAliveAt(nowMs) && (isOldestHandshake
        || (renewal.isProbe ? answeredAtMs : lease.sentMs) <= attempt.sentMs));
  }

  /** Rebuilds the queues of due and nearly due leases, and returns when to check again. */
  private long reviewLeases(long nowMs) {
    leases.removeIf(lease -> !lease.isAliveAt(nowMs));
    due.clear();
    nearlyDue.clear();
    long nextMs = Long.MAX_VALUE;
    boolean isOverdue = false;
    var atRisk = new ArrayList<String>();
    for (Lease lease : leases) {
      boolean isDue = nowMs >= lease.renewAtMs;
      nextMs = Math.min(nextMs,
          Math.min(lease.endMs(), isDue ? nowMs + lease.attemptTimeoutMs / 2 : lease.renewAtMs));
      boolean isLate = lease.misses > 0
          && nowMs >= lease.renewAtMs + WARN_AFTER_TIMEOUTS * lease.attemptTimeoutMs;
      isOverdue |= isLate;
      // A lease that joined a failing batch will be late too.
      if (lease.lock != null && (isLate || lease.misses > 1)) {
        atRisk.add(lease.lock);
      }
      long delayEndMs = recoveryDelayEndMs(lease);
      if (reliesOnPolls(lease, nowMs)) {
        nextMs = Math.min(nextMs, lease.pollOverdueAtMs);
      } else if (nowMs < delayEndMs) {
        nextMs = Math.min(nextMs, delayEndMs);
      } else if (nowMs >= (lease.sentMs + lease.renewAtMs) / 2
          && !current.contains(lease.renewal)) {
        (isDue ? due : nearlyDue).add(lease);
      }
    }
    // Each attempt lowers a lease's priority, so that failing leases don't delay the others.
    due.sort(Comparator.comparingLong(
        lease -> -lease.deadlineMs() - lease.misses * lease.attemptTimeoutMs));
    if (isOverdue) {
      log.overdue(atRisk, router.describeOutage());
    }
    return nextMs;
  }

  /**
   * True if a waiter's renewal needn't be retried yet: its polls extend the lease, but the renewer
   * gets no responses, probably because handshakes are slow.
   */
  private boolean reliesOnPolls(Lease lease, long nowMs) {
    return nowMs < lease.pollOverdueAtMs && lease.renewal != null
        && lease.renewal.attempt.target.endpoint().usesTls()
        && !connections.hasServedSince(lease.sentMs);
  }

  /**
   * Returns the time before which the lease's renewal isn't retried, because the cell is slow after
   * an outage. No lease waits near its deadline.
   */
  private long recoveryDelayEndMs(Lease lease) {
    if (lease.renewal == null || lease.renewal.isUnconnected || !lease.isReplaceable()) {
      return Long.MIN_VALUE;
    }
    Attempt attempt = lease.renewal.attempt;
    return Math.min(
        attempt.sentMs + router.delay.recoveryDelayMs(attempt.target, lease.attemptTimeoutMs),
        lease.deadlineMs() - Renewal.HURRY_WITHIN_TIMEOUTS * lease.attemptTimeoutMs);
  }

  private void startRenewals() {
    while (!due.isEmpty()) {
      Lease first = due.get(due.size() - 1);
      long nowMs = Clock.nowMs();
      Target usual = choose(first.renewal == null ? null : first.renewal.attempt);
      boolean mayBorrow = first.misses == 0 && connected == null && usual.endpoint().usesTls();
      Target borrowed = mayBorrow ? findIdle(usual) : null;
      Target target = borrowed == null ? usual : borrowed;
      boolean isBatch = supportOf(target).takesBatches();
      // Count only the attempts that are younger than the next lease's attempt timeout. A lease
      // with a short TTL can't wait for the longer timeout of another lease's attempt.
      long young = current.stream()
          .filter(each -> !each.isAnswered && nowMs < each.attempt.sentMs + first.attemptTimeoutMs)
          .count();
      if (young >= (isBatch ? width.batches : width.singles)) {
        return;
      }
      due.remove(due.size() - 1);
      if (nowMs >= first.renewAtMs && first.isAliveAt(nowMs)) {
        start(borrowed == null ? connections : router.connections, target, first, isBatch);
      }
    }
  }

  /** Stays with the connected address, even if other requests change the preferred one. */
  private Target choose(Attempt previous) {
    boolean stays = connected != null && router.targets().contains(connected)
        && (previous == null || !previous.target.equals(connected));
    return stays ? connected : router.choose(previous);
  }

  /**
   * Returns an address to which the other requests have an idle TLS connection, or null. After an
   * outage, a handshake can take longer than the TTL. Retries don't borrow, because the idle
   * connections may all be dead.
   */
  private Target findIdle(Target usual) {
    return Stream.concat(Stream.of(usual), router.targets().stream())
        .filter(router.connections::mayHaveIdleConnection).findFirst().orElse(null);
  }

  private void start(Connections pool, Target target, Lease first, boolean isBatch) {
    var taken = new ArrayList<>(List.of(first));
    if (isBatch) {
      fill(taken, due);
      fill(taken, nearlyDue);
    }
    Renewal renewal = send(pool, target, taken, isBatch);
    current.add(renewal);
    for (Lease lease : taken) {
      lease.renewal = renewal;
      lease.misses++;
    }
    wakeBy(renewal.untilMs);
    if (supportOf(target).takeProbe()) {
      probe(target, first, true);
    }
  }

  private static void fill(List<Lease> batch, List<Lease> queue) {
    for (int i = queue.size() - 1; i >= 0 && batch.size() < MAX_BATCH; i--) {
      if (queue.get(i).attemptTimeoutMs <= MAX_TIMEOUT_RATIO * batch.get(0).attemptTimeoutMs) {
        batch.add(queue.remove(i));
      }
    }
  }

  private void probe(Target target, Lease lease, boolean isBatch) {
    send(connections, target, List.of(lease), isBatch).isProbe = true;
  }

  private Renewal send(Connections pool, Target target, List<Lease> taken, boolean isBatch) {
    var renewal = new Renewal(pool, target, taken, isBatch);
    sentAtMs = renewal.attempt.sentMs;
    underWay.add(renewal);
    renewal.attempt.answer.whenComplete((answer, error) -> {
      underWay.remove(renewal);
      if (error == null && (!isBatch || answer.error() == null)) {
        onAnswer(renewal, answer);
      } else {
        Throwable why = error == null ? answer.error() : error;
        if (!renewal.isProbe && why != Attempt.HUNG_UP) {
          taken.forEach(lease -> lease.failure = why);
        }
        onFailure(renewal, why);
      }
      startRenewals();
    });
    return renewal;
  }

  private void onAnswer(Renewal renewal, Answer answer) {
    BatchSupport address = supportOf(renewal.attempt.target);
    if (renewal.isBatch) {
      address.onBatchAnswered();
    }
    List<Answer> refused = renewal.apply(answer);
    if (refused.size() == renewal.leases.size()) {
      HoldfastException why = refused.get(0).error();
      renewal.isAnswered = HoldfastException.hasCode(why, "permissionDenied");
      onFailure(renewal, new Answer.Unusable(
          why == null ? "the response has no result for this lease" : why.getMessage()));
      return;
    }
    renewal.isAnswered = true;
    answeredAtMs = Clock.nowMs();
    width = USUAL_WIDTH;
    if (router.onAnswer(renewal.attempt, true) && renewal.connections == connections) {
      connected = renewal.attempt.target;
    }
    router.stopYielding();
    if (renewal.isProbe && !renewal.isBatch) {
      address.onOnlySingleAnswered();
    }
    if (refused.isEmpty()) {
      current.remove(renewal);
    } else {
      pause(renewal);
    }
  }

  private void onFailure(Renewal renewal, Throwable error) {
    Attempt attempt = renewal.attempt;
    if (renewal.isBatch && BatchSupport.isRefusal(error)) {
      supportOf(attempt.target).onBatchRefused();
      current.remove(renewal);
      renewal.leases.stream().filter(lease -> lease.renewal == renewal)
          .forEach(lease -> lease.renewal = null);
      wakeBy(0);
    } else if (!renewal.isProbe && error != Attempt.HUNG_UP) {
      renewal.isUnconnected = Race.isUnconnected(error);
      router.onFailure(attempt, error, renewal.connections);
      noteMiss(renewal);
      pause(renewal);
      if (Transport.lacksDescriptors(error) && !router.isYielding()) {
        router.yieldToRenewer(YIELD_FOR_TIMEOUTS * renewal.attemptTimeoutMs);
      } else if (Transport.lacksDescriptors(error)) {
        yieldDescriptors(attempt);
      } else if (renewal.isBatch && BatchSupport.mayBeRefusal(error)) {
        probe(attempt.target, renewal.leases.get(0), false);
      }
    }
  }

  private void yieldDescriptors(Attempt failed) {
    connections.reconnectAfter(failed);
    for (Renewal old : underWay) {
      if (failed.sentMs >= old.attempt.sentMs + CANCEL_AFTER_TIMEOUTS * old.attemptTimeoutMs) {
        old.attempt.hangUp();
      }
    }
  }

  private void noteMiss(Renewal renewal) {
    connected = renewal.attempt.target.equals(connected) ? null : connected;
    if (!renewal.isAnswered && answeredAtMs <= renewal.attempt.sentMs) {
      width = SILENT_WIDTH;
    }
  }

  /** Backs off after a failure. The renewal stays current until then, so its leases wait too. */
  private void pause(Renewal renewal) {
    renewal.untilMs = Clock.nowMs() + Pace.pauseMs(renewal.misses, renewal.attemptTimeoutMs);
    wakeBy(renewal.untilMs);
  }

  private BatchSupport supportOf(Target target) {
    return support.computeIfAbsent(target, unknown -> new BatchSupport());
  }
}
