package holdfast;

import static holdfast.Pace.LONG_AGO;
import static holdfast.Pace.NEVER;

import holdfast.Endpoint.Target;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Future;
import javax.net.ssl.SSLContext;

/**
 * A set of streams to all addresses, so that neither a retry nor a failover needs a handshake.
 * Events only record what has happened, and review() draws the consequences.
 */
final class Streams {
  private static final long IDLE_TIMEOUT_MS = 60_000; // from the last request until all are closed
  // A needy set looks for new TLS files and addresses this often. Otherwise its requests do.
  private static final long REVIEW_EVERY_MS = 1000;

  final Cell cell;

  /** In the order of the endpoints. It is empty while the set is idle. */
  final List<Address> addresses = new ArrayList<>();

  /** Includes the dials, oldest first. A loop over it may close streams. */
  final List<Stream> streams = new CopyOnWriteArrayList<>();

  SSLContext files; // null without TLS
  long patienceMs = Pace.patienceMs(LockOptions.USUAL_TTL_MS); // the shortest since it had no race
  long askedAtMs = LONG_AGO; // when the latest request began

  private final Set<Race> races = new LinkedHashSet<>();
  private Survey survey; // the one that is watching this set, or null
  private long usedAtMs = LONG_AGO;
  private Future<?> timer = CompletableFuture.completedFuture(null);
  private long reviewAtMs = NEVER;

  Streams(Cell cell) {
    this.cell = cell;
  }

  void enter(Race race, long nowMs) {
    boolean isLessPatient = race.patienceMs < patienceMs;
    if (isLessPatient || races.isEmpty()) {
      patienceMs = race.patienceMs;
    }
    races.add(race);
    askedAtMs = nowMs;
    usedAtMs = nowMs;
    if (reviewAtMs < nowMs) { // timers stop while the machine is suspended
      reviewNow();
    } else if (isLessPatient || cell.credentials.current() != files || isNeedy()) {
      review(nowMs);
    } else {
      race.dispatch(nowMs);
    }
  }

  /** Returns true if that was the last race. */
  boolean leave(Race race, long nowMs) {
    races.remove(race);
    usedAtMs = nowMs;
    return races.isEmpty();
  }

  void start(Survey begun) {
    survey = begun;
    usedAtMs = Clock.nowMs();
    review(usedAtMs);
  }

  void reviewNow() {
    timer.cancel(false);
    reviewAtMs = NEVER;
    review(Clock.nowMs());
  }

  void reviewBy(long atMs) {
    if (atMs < reviewAtMs) {
      // Replace the timer last, so that the old one survives an OutOfMemoryError.
      Future<?> earlier = Loop.urgentlyAfter(atMs - Clock.nowMs(), this::reviewNow);
      timer.cancel(false);
      timer = earlier;
      reviewAtMs = atMs;
    }
  }

  /** Returns whether a time has come. If not, it schedules a review for then. */
  boolean isDue(long nowMs, long atMs) {
    if (nowMs < atMs) {
      reviewBy(atMs);
    }
    return nowMs >= atMs;
  }

  /** Applies all rules, idempotently. It completes no future, so calls of it never nest. */
  void review(long nowMs) {
    if (cell.scope.reason() != null
        || races.isEmpty() && isDue(nowMs, usedAtMs + IDLE_TIMEOUT_MS)) {
      shutDown();
      return;
    }
    files = cell.credentials.current();
    updateAddresses(nowMs);
    if (survey != null && survey.review(this, nowMs)) {
      survey = null;
    }
    for (Stream stream : streams) {
      rejectOtherCell(nowMs, stream);
      stream.checkTimes(nowMs);
    }
    streams.forEach(Stream::rate);
    retireStreams(nowMs);
    Address.Demand needs = demand(nowMs);
    addresses.forEach(address -> address.reviewDials(nowMs, needs));
    if (needs.isNeedy()) {
      explainAddresses(nowMs);
      reviewBy(nowMs + REVIEW_EVERY_MS);
    }
    races.forEach(race -> race.dispatch(nowMs));
  }

  private void shutDown() {
    if (survey != null) {
      survey.finish(HoldfastException.closed());
      survey = null;
    }
    streams.forEach(Stream::close);
    addresses.clear();
    timer.cancel(false);
    reviewAtMs = NEVER;
  }

  /** Follows DNS. A name that hasn't been resolved yet counts as one address. */
  private void updateAddresses(long nowMs) {
    var known = new HashMap<Target, Address>();
    for (Address address : addresses) {
      address.isDropped = true;
      known.put(address.target, address);
    }
    addresses.clear();
    for (Endpoint endpoint : cell.endpoints) {
      endpoint.resolveIfDue(cell::reviewStreams);
      for (Target target : endpoint.targets) {
        Address address = known.computeIfAbsent(target, key -> new Address(this, key, nowMs));
        address.order = addresses.size();
        address.isDropped = false;
        addresses.add(address);
      }
    }
  }

  /** Fails a stream to another cell, so that no request can take effect there. */
  private void rejectOtherCell(long nowMs, Stream stream) {
    Answer.Foreign error = stream.takesRequests() ? cell.checkId(stream.state.cell()) : null;
    if (error != null) {
      stream.abort(nowMs, error);
      cell.restore.check(nowMs, stream, error);
      stream.drain();
    }
  }

  private void retireStreams(long nowMs) {
    streams.forEach(stream -> stream.retireIfOutdated(nowMs));
    for (Stream old : streams) {
      if (old.phase == Stream.Phase.RETIRING && streams.stream().anyMatch(s -> s.replaces(old))) {
        old.drain();
      }
    }
  }

  boolean isNeedy() {
    return !races.isEmpty() && streams.stream().noneMatch(Stream::isGood);
  }

  private Address.Demand demand(long nowMs) {
    var nodes = new HashSet<Long>();
    long members = 0;
    for (Stream stream : streams) {
      if (stream.phase == Stream.Phase.SERVING && !stream.state.cell().equals(NodeState.NO_CELL)) {
        nodes.add(stream.state.node());
        members = Math.max(members, stream.state.members());
      }
    }
    boolean isNeedy = isNeedy();
    return new Address.Demand(isNeedy, members > 0 && 2 * nodes.size() > members,
        isNeedy && races.stream().anyMatch(race -> race.request.isRenewal),
        isNeedy && streams.stream().anyMatch(stream -> stream.isElecting(nowMs)));
  }

  /** Returns the stream that a request should use, or null if none is open. */
  Stream best() {
    Stream best = null;
    for (Stream stream : streams) {
      if (stream.takesRequests() && (best == null || stream.isBetterThan(best))) {
        best = stream;
      }
    }
    return best;
  }

  void explainAddresses(long nowMs) {
    addresses.forEach(address -> address.explain(nowMs, cell.outage));
  }
}
