package holdfast;

import holdfast.Endpoint.Target;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Supplier;

/** Chooses the address of each attempt, and decides whether it may start yet. */
final class Router {
  // The retry budget, a token bucket. Each retry may need a handshake, which slows other requests.
  private static final int MAX_RETRIES = 32;
  private static final double RETRIES_PER_MS = 0.01;
  private static final int MAX_DETACHED = 64;
  private static final long SHORTAGE_MS = 60_000;
  private static final int LONG_WAITS_IN_A_SHORTAGE = 8;

  final List<Endpoint> endpoints;
  final String named; // the cell ID pinned with cell:ID, or empty

  /** The connection pool for all requests except the renewer's. */
  final Connections connections;

  final LeaderHint hint;

  /** The acquires that are under way and the observers that are waiting, the oldest first. */
  final Set<Object> waiters = new LinkedHashSet<>();

  final PollThrottle pollThrottle = new PollThrottle();

  final Outage outage;

  final OtherCells otherCells = new OtherCells();

  final RestoreCheck restore;

  final OutageDelay delay = new OutageDelay();

  /** The last attempt's error, cleared by a usable response. */
  private volatile Throwable lastFailure;

  private final Batcher batcher;
  private final Set<Attempt> detached = new LinkedHashSet<>();
  private final Map<Target, Long> renewedAtMs = new HashMap<>();
  private Target preferred;
  private long startedAtMs = Long.MIN_VALUE;
  private long answeredAtMs = Long.MIN_VALUE;
  private boolean isSilent;
  private boolean hasMetOtherCell; // another cell may have responded since the last success
  private double retries = MAX_RETRIES;
  private long refilledAtMs;
  private long shortageUntilMs;
  private long yieldsUntilMs;

  Router(List<Endpoint> endpoints, Credentials credentials, String named, Supplier<String> cellId) {
    this.named = named;
    this.endpoints = endpoints;
    outage = new Outage(endpoints);
    hint = new LeaderHint(this, cellId);
    restore = new RestoreCheck(this, cellId);
    connections = new Connections(credentials, endpoints.get(0), Loop.HTTP, Loop.MAIN, hint);
    batcher = new Batcher(connections);
  }

  /**
   * Returns null if no cell is pinned, or if the ID is that of the pinned cell or a restored copy,
   * which has the same first half. Otherwise returns an error message.
   */
  String checkFamily(String id) {
    return id.startsWith(named.substring(0, named.length() / 2)) ? null
        : "a node belongs to cell " + id + ", but the endpoints name cell " + named;
  }

  /** True for another cell's response, and for a rejection that may come from another cell. */
  private boolean mayBeOtherCell(Attempt attempt, Throwable error) {
    Answer answer = attempt.answer.exceptionally(failed -> null).getNow(null);
    return !named.isEmpty() && (error instanceof Answer.Foreign || answer != null
        && HoldfastException.hasCode(answer.error(), "unknownHost", "unauthenticated"));
  }

  /** Returns each endpoint's failure, or an empty string if there is none. */
  String describeOutage() {
    return outage.describe(lastFailure);
  }

  HoldfastException unavailable() {
    return unavailable(lastFailure);
  }

  HoldfastException unavailable(Throwable cause) {
    return outage.explain(HoldfastException.UNAVAILABLE, cause);
  }

  List<Target> targets() {
    return endpoints.stream().flatMap(endpoint -> endpoint.targets().stream()).toList();
  }

  /** Returns the preferred address, or the next one if `previous` (nullable) went there. */
  Target choose(Attempt previous) {
    List<Target> all = targets();
    int at = preferred == null ? 0 : Math.max(indexOf(preferred, all), 0);
    boolean movesOn = previous != null && indexOf(previous.target, all) == at;
    return all.get((movesOn ? at + 1 : at) % all.size());
  }

  /** Makes this the preferred address, whatever earlier attempts return. */
  void startAt(Target target) {
    preferred = target;
    startedAtMs = Clock.nowMs();
  }

  /** Sends a first attempt, to the leader hint if there is one. A change may be batched. */
  Attempt sendFirst(Request request) {
    Target usual = choose(null);
    Target leader = hint.target();
    var attempt = new Attempt(leader == null ? usual : leader, request);
    attempt.isHinted = !attempt.target.equals(usual);
    if (request.beginsChange) {
      batcher.send(attempt);
    } else {
      connections.send(attempt);
    }
    return attempt;
  }

  /** Returns whether an attempt may start. In an outage, first attempts cost a retry too. */
  boolean admits(Request request, boolean isRetry) {
    long nowMs = Clock.nowMs();
    retries = Math.min(retries + (nowMs - refilledAtMs) * RETRIES_PER_MS, MAX_RETRIES);
    refilledAtMs = nowMs;
    int cost = isRetry || isSilent ? 1 : 0;
    if (retries < cost || isYielding() || pollThrottle.postpones(request)) {
      return false;
    }
    retries -= cost;
    return true;
  }

  /** Pauses all requests except renewals, so that the renewer can get a file descriptor. */
  void yieldToRenewer(long ms) {
    yieldsUntilMs = Clock.nowMs() + ms;
    connections.hangUp(each -> true);
  }

  boolean isYielding() {
    return Clock.nowMs() < yieldsUntilMs;
  }

  void stopYielding() {
    yieldsUntilMs = 0;
  }

  boolean isShortOfDescriptors() {
    return Clock.nowMs() < shortageUntilMs;
  }

  /** While descriptors are short, only the oldest waiters keep a connection each. */
  boolean mayWaitLong(Object waiter) {
    return !isShortOfDescriptors()
        || waiters.stream().limit(LONG_WAITS_IN_A_SHORTAGE).anyMatch(waiter::equals);
  }

  boolean hasAnswerSince(Attempt attempt) {
    return answeredAtMs > attempt.sentMs;
  }

  /**
   * Records a response. Only an address that has renewed a lease becomes the preferred one. Returns
   * true if the attempt's target has.
   */
  boolean onAnswer(Attempt attempt, boolean hasRenewed) {
    if (!attempt.isHinted) {
      answeredAtMs = Clock.nowMs();
    }
    boolean isPreferred = hasRenewed && !attempt.isHinted && attempt.sentMs >= startedAtMs;
    if (isPreferred) {
      preferred = attempt.target;
      renewedAtMs.put(preferred, answeredAtMs);
    }
    if (attempt.carrier != null) {
      connections.noteServed(); // a batch's status doesn't show that
    }
    delay.onAnswer(attempt);
    isSilent = false;
    hasMetOtherCell = false;
    lastFailure = null;
    outage.clear();
    otherCells.onOwnCell();
    retries += attempt.hasMissed ? 0 : 1; // only timely responses earn a retry
    return isPreferred;
  }

  void onOverdue(Attempt attempt, Connections pool) {
    if (attempt.isHinted) {
      // An attempt at the leader hint says nothing about the preferred address.
      attempt.miss();
      return;
    }
    isSilent |= !hasAnswerSince(attempt);
    pool.reconnectAfter(attempt);
    // If the address has renewed a lease since this attempt was sent, it is slow but working. Keep
    // it, because switching to another address would cost handshakes.
    if (renewedAtMs.getOrDefault(attempt.target, Long.MIN_VALUE) <= attempt.sentMs) {
      moveOn(attempt);
    }
    attempt.miss();
  }

  void onFailure(Attempt attempt, Throwable failure, Connections pool) {
    if (failure == Attempt.HUNG_UP) {
      return;
    }
    Throwable error = restore.explain(failure);
    outage.noteError(attempt.target, error);
    hint.dropIfAt(attempt.target);
    otherCells.onFailure(error);
    if (error instanceof Answer.Foreign || mayBeOtherCell(attempt, error)) {
      pool.closeIdle(); // a load balancer may route a new connection to another node
    }
    restore.onFailure(attempt.target, error);
    if (attempt.isHinted && !Transport.lacksDescriptors(error)) {
      return;
    }
    if (mayBeOtherCell(attempt, error)) {
      hasMetOtherCell = true;
      lastFailure = error;
    }
    // Keep an earlier error about another cell, which tells the user more than a later failure
    // does.
    lastFailure = hasMetOtherCell ? lastFailure : error;
    if (Transport.lacksDescriptors(error)) {
      // Free descriptors for renewals. Waiters keep their places in the cell's queues.
      shortageUntilMs = Clock.nowMs() + SHORTAGE_MS;
      connections.hangUp(each -> each.hasMissed || each.request.isLongWait());
      connections.closeIdle();
    } else {
      moveOn(attempt);
    }
  }

  /** Lets an attempt outlive its request. Above MAX_DETACHED, cancels the oldest such attempt. */
  void keepDetached(Attempt attempt) {
    detached.add(attempt);
    attempt.scope.onEnd(() -> detached.remove(attempt));
    if (detached.size() > MAX_DETACHED) {
      detached.iterator().next().hangUp();
    }
  }

  private void moveOn(Attempt attempt) {
    if (!attempt.hasMissed) {
      attempt.miss();
      preferred = choose(attempt);
    }
  }

  /** An attempt that began before its host name was resolved went to the first address. */
  private static int indexOf(Target target, List<Target> all) {
    return all.indexOf(target.address().isEmpty() ? target.endpoint().targets().get(0) : target);
  }
}
