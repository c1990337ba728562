package holdfast;

import holdfast.Endpoint.Target;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Supplier;

/** Learns from all tries of a client where the next one should go, and whether it may start. */
final class Router {
  // The retry budget. Each retry may need a handshake, and many of those delay the answers further.
  private static final int MAX_RETRIES = 32;
  private static final double RETRIES_PER_MS = 0.01;
  private static final int MAX_ORPHANS = 64;
  private static final long SHORTAGE_MS = 60_000;
  private static final int LONG_WAITS_IN_A_SHORTAGE = 8;

  final List<Endpoint> endpoints;
  final String named; // by cell:ID, or empty

  /** For all requests but the renewer's. */
  final Connections connections;

  final LeaderHint hint;

  /** The acquires that are under way and the observers that are waiting, the oldest first. */
  final Set<Object> waiters = new LinkedHashSet<>();

  final Precedence precedence = new Precedence();

  /** The failure of the last try, unless an answer has come since. */
  volatile Throwable lastFailure;

  private final Batcher batcher;
  private final Set<Try> orphans = new LinkedHashSet<>();
  private final Map<Target, Long> renewedAtMs = new HashMap<>();
  private Target preferred;
  private long answeredAtMs = Long.MIN_VALUE;
  private boolean isSilent;
  private boolean hasMetStranger; // since the last answer
  private double retries = MAX_RETRIES;
  private long refilledAtMs;
  private long shortageUntilMs;
  private long givesWayUntilMs;

  Router(List<Endpoint> endpoints, Credentials credentials, String named, Supplier<String> cellId) {
    this.named = named;
    this.endpoints = endpoints;
    hint = new LeaderHint(this, cellId);
    connections = new Connections(credentials, endpoints.get(0), Loop.HTTP, Loop.MAIN, hint);
    batcher = new Batcher(connections);
  }

  /** Says what is wrong with an id that lacks the first half of the named cell's, or gives null. */
  String checkFamily(String id) {
    return id.startsWith(named.substring(0, named.length() / 2)) ? null
        : "a node belongs to cell " + id + ", but the endpoints name cell " + named;
  }

  /** True for another cell's response, and for a rejection that may come from another cell. */
  private boolean mayBeStranger(Try attempt, Throwable error) {
    Answer answer = attempt.answer.exceptionally(failed -> null).getNow(null);
    return !named.isEmpty() && (error instanceof Answer.Foreign || answer != null
        && HoldfastException.hasCode(answer.error(), "unknownHost", "unauthenticated"));
  }

  List<Target> targets() {
    return endpoints.stream().flatMap(endpoint -> endpoint.targets().stream()).toList();
  }

  /** The preferred target, or the next one if the previous try, which may be null, went there. */
  Target choose(Try previous) {
    List<Target> all = targets();
    int at = preferred == null ? 0 : Math.max(indexOf(preferred, all), 0);
    boolean movesOn = previous != null && indexOf(previous.target, all) == at;
    return all.get((movesOn ? at + 1 : at) % all.size());
  }

  /** Sends a first attempt: to the leader if that is known, and for a change maybe in a batch. */
  Try sendFirst(Request request) {
    Target usual = choose(null);
    Target leader = hint.target();
    var attempt = new Try(leader == null ? usual : leader, request);
    attempt.isHinted = !attempt.target.equals(usual);
    if (request.beginsChange) {
      batcher.send(attempt);
    } else {
      connections.send(attempt);
    }
    return attempt;
  }

  /** Charges the budget for a retry, and for every try while the cell is silent. */
  boolean admits(Request request, boolean isRetry) {
    long nowMs = Clock.nowMs();
    retries = Math.min(retries + (nowMs - refilledAtMs) * RETRIES_PER_MS, MAX_RETRIES);
    refilledAtMs = nowMs;
    int cost = isRetry || isSilent ? 1 : 0;
    if (retries < cost || isGivingWay() || precedence.postpones(request)) {
      return false;
    }
    retries -= cost;
    return true;
  }

  /** Leaves all descriptors to the renewer for a while. Polls would take each that comes free. */
  void giveWay(long ms) {
    givesWayUntilMs = Clock.nowMs() + ms;
    connections.hangUp(each -> true);
  }

  boolean isGivingWay() {
    return Clock.nowMs() < givesWayUntilMs;
  }

  void stopGivingWay() {
    givesWayUntilMs = 0;
  }

  boolean isShortOfDescriptors() {
    return Clock.nowMs() < shortageUntilMs;
  }

  /** While descriptors are short, only the oldest waiters keep a connection each. */
  boolean mayWaitLong(Object waiter) {
    return !isShortOfDescriptors()
        || waiters.stream().limit(LONG_WAITS_IN_A_SHORTAGE).anyMatch(waiter::equals);
  }

  boolean hasAnswerSince(Try attempt) {
    return answeredAtMs > attempt.sentMs;
  }

  /** A node that refuses, or that only answers a read, may be of no use for renewals. */
  void onAnswer(Try attempt, boolean hasRenewed) {
    if (!attempt.isHinted) {
      answeredAtMs = Clock.nowMs();
      if (hasRenewed) {
        preferred = attempt.target;
        renewedAtMs.put(preferred, answeredAtMs);
      }
    }
    isSilent = false;
    hasMetStranger = false;
    lastFailure = null;
    retries += attempt.hasMissed ? 0 : 1; // else slow answers would each bring a handshake
  }

  void onOverdue(Try attempt, Connections pool) {
    if (attempt.isHinted) {
      attempt.miss(); // it says nothing about the preferred target
      return;
    }
    isSilent |= !hasAnswerSince(attempt);
    pool.dialAnewAfter(attempt);
    // An address that has answered since is only slow, and another one would cost handshakes.
    if (renewedAtMs.getOrDefault(attempt.target, Long.MIN_VALUE) <= attempt.sentMs) {
      moveOn(attempt);
    }
    attempt.miss();
  }

  void onFailure(Try attempt, Throwable error, Connections pool) {
    if (error == Try.HUNG_UP) {
      return;
    }
    hint.dropIfAt(attempt.target);
    if (attempt.isHinted && !Transport.lacksDescriptors(error)) {
      return;
    }
    if (error instanceof Answer.Foreign || mayBeStranger(attempt, error)) {
      pool.closeIdle(); // a balancer may give a new connection to another node
    }
    if (mayBeStranger(attempt, error)) {
      hasMetStranger = true;
      lastFailure = error;
    }
    lastFailure = hasMetStranger ? lastFailure : error; // it says more
    if (Transport.lacksDescriptors(error)) {
      // Waiters give way to renewals. They keep their places in the cell's queues.
      shortageUntilMs = Clock.nowMs() + SHORTAGE_MS;
      connections.hangUp(each -> each.hasMissed || each.request.isLongWait());
      connections.closeIdle();
    } else {
      moveOn(attempt);
    }
  }

  /** Lets a try outlast its request. */
  void keepOrphan(Try attempt) {
    orphans.add(attempt);
    attempt.scope.onEnd(() -> orphans.remove(attempt));
    if (orphans.size() > MAX_ORPHANS) {
      orphans.iterator().next().hangUp();
    }
  }

  private void moveOn(Try attempt) {
    if (!attempt.hasMissed) {
      attempt.miss();
      preferred = choose(attempt);
    }
  }

  /** A try that began before its name was resolved went to the first address. */
  private static int indexOf(Target target, List<Target> all) {
    return all.indexOf(target.address().isEmpty() ? target.endpoint().targets().get(0) : target);
  }
}
