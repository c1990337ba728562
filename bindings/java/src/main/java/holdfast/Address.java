package holdfast;

import static holdfast.Pace.NEVER;

import holdfast.Endpoint.Target;
import holdfast.Stream.Health;
import holdfast.Stream.Phase;
import java.util.List;
import javax.net.ssl.SSLContext;

/** One address in a set of streams, with the history of its dials. It decides when to dial. */
final class Address {
  static final long LONGEST_PAUSE_MS = 8000;
  // With an expired certificate, a node asks every stream to retire at once.
  private static final long REPLACE_EVERY_MS = 10_000;
  // Behind a load balancer, each of these dials may reach a hung node. Further quick ones would
  // only add to the handshakes that delay a cell's recovery.
  private static final int QUICK_DIALS = 8;
  // After so many streams that have reached no new node, an address isn't a load balancer.
  private static final int MAX_DUPLICATES = 3;

  private enum State {
    NEW, // not dialled with the current TLS files
    SERVED, // has a serving stream that isn't silent
    RETIRING, // has a retiring one that isn't silent
    REPLACING, // has both, because the serving one is degraded
    SILENT, // has only silent streams
    REFUSED, // has no stream, and its latest dial was refused
    DOWN
  }

  /** The latest thing that has happened to an address's dials and streams. */
  private enum Event {
    NO_DIAL,
    DIAL_STARTED,
    DIAL_FAILED, // or a stream has
    DIAL_CANCELLED // in its handshake, because it was no longer needed
  }

  /**
   * What a set as a whole needs from its addresses. It is needy if it has a request, but no good
   * stream. With a majority, its streams reach most members, so one more node wouldn't help.
   */
  record Demand(boolean isNeedy, boolean hasMajority, boolean hasRenewal, boolean isElecting) {}

  /** How many dials may be pending, and the pause before the next one. */
  private record Rule(int limit, long pauseMs) {}

  final Target target;
  int order;
  boolean isDropped; // by DNS
  Throwable failure; // null once a later stream has opened
  long failedAtMs;
  int failures; // since its last usable response
  int handshakes; // dials that have connected since the set's last usable response

  private final Streams set;
  private SSLContext files; // of the latest dial
  private long firstAtMs; // when it was new
  private Event latest = Event.NO_DIAL;
  private long pauseFromMs; // the latest dial or failure
  private double luck; // the jitter of that pause
  private int duplicates; // since its last failure

  Address(Streams set, Target target, long nowMs) {
    this.set = set;
    this.target = target;
    firstAtMs = nowMs;
  }

  /** This is the table of docs/internals/http-clients.md. */
  private Rule dialRule(Demand needs) {
    State state = state();
    boolean hasNoStream = state == State.REFUSED || state == State.DOWN;
    if (state == State.REFUSED && needs.isNeedy && set.askedAtMs > failedAtMs) { // recheck
      return new Rule(1, 0);
    } else if (needs.isNeedy && !needs.hasMajority && !needs.isElecting) { // search
      return new Rule(QUICK_DIALS, quickPauseMs(needs));
    } else if (needs.isNeedy && (hasNoStream || state == State.SILENT)) { // reconnect
      // The node will respond to a connected dial as soon as to any other. If one was cancelled,
      // the node is probably busy, and will be silent again and again.
      return new Rule(firstHandshake() == null ? QUICK_DIALS : 1,
          latest == Event.DIAL_CANCELLED ? slowPauseMs() : quickPauseMs(needs));
    } else if (state == State.REPLACING && duplicates < QUICK_DIALS
        && latest != Event.DIAL_FAILED) { // redial
      return new Rule(QUICK_DIALS, quickPauseMs(needs));
    } else if (state == State.RETIRING || state == State.REPLACING) { // replace
      return new Rule(QUICK_DIALS, REPLACE_EVERY_MS);
    } else if (hasNoStream) { // restore
      return new Rule(1, slowPauseMs());
    } else if (!needs.hasMajority && duplicates < MAX_DUPLICATES) { // spare
      return new Rule(1, slowPauseMs());
    } else if (state == State.SILENT) { // await
      return new Rule(1, NEVER);
    }
    return new Rule(0, NEVER); // rest
  }

  private long slowPauseMs() {
    return Pace.shortened(LONGEST_PAUSE_MS, luck);
  }

  private long quickPauseMs(Demand needs) {
    boolean hasFailed = latest == Event.DIAL_FAILED;
    // A load balancer without a node accepts connections and closes them. A holder can't wait 8 s
    // for the cell's return.
    if (handshakes >= QUICK_DIALS && !(hasFailed && needs.hasRenewal)) {
      return slowPauseMs();
    }
    long pauseMs = hasFailed ? Pace.pauseMs(failures, set.patienceMs) : set.patienceMs;
    return Pace.shortened(pauseMs, luck);
  }

  void reviewDials(long nowMs, Demand needs) {
    if (!target.endpoint().isResolved) {
      return;
    }
    if (state() == State.NEW) { // first
      limitDials(0);
      firstAtMs = nowMs;
      failure = null;
      failures = 0;
      handshakes = 0;
      duplicates = 0;
      dial(nowMs);
    }
    Rule rule = dialRule(needs);
    limitDials(rule.limit);
    List<Stream> dials = dials();
    // A cold JVM can need seconds for a dial, and another dial would only slow it down.
    long delayMs = dials.isEmpty() || latest != Event.DIAL_STARTED ? 0
        : dials.get(dials.size() - 1).localDelayMs(nowMs);
    if (rule.limit == 1 && dials.size() == 1
        || !set.isDue(nowMs, pauseFromMs + rule.pauseMs + delayMs)) {
      return;
    }
    if (dials.size() == rule.limit) {
      dials.get(1).close(); // the oldest may only be slow
    }
    dial(nowMs);
    set.reviewBy(nowMs + dialRule(needs).pauseMs);
  }

  /** Applies a limit of 0 or 1. */
  private void limitDials(int limit) {
    List<Stream> dials = dials();
    if (limit > 1 || dials.isEmpty()) {
      return;
    }
    Stream connected = firstHandshake();
    if (limit == 0 && connected != null) {
      latest = Event.DIAL_CANCELLED;
    }
    Stream kept = limit == 0 ? null : connected == null ? dials.get(0) : connected;
    dials.stream().filter(each -> each != kept).forEach(Stream::close);
  }

  private void dial(long nowMs) {
    files = set.files;
    beginPause(nowMs, Event.DIAL_STARTED);
    set.streams.add(new Stream(set, this, nowMs));
    set.reviewBy(nowMs + Stream.LONGEST_DIAL_MS);
  }

  private void beginPause(long nowMs, Event event) {
    latest = event;
    pauseFromMs = nowMs;
    luck = Pace.random.getAsDouble();
  }

  private State state() {
    if (latest == Event.NO_DIAL || files != set.files) {
      return State.NEW;
    }
    List<Stream> open = openStreams();
    List<Phase> responsive =
        open.stream().filter(s -> s.health != Health.SILENT).map(s -> s.phase).toList();
    if (responsive.contains(Phase.SERVING)) {
      return responsive.contains(Phase.RETIRING) ? State.REPLACING : State.SERVED;
    } else if (!open.isEmpty()) {
      return responsive.isEmpty() ? State.SILENT : State.RETIRING;
    }
    return latest == Event.DIAL_FAILED && failure instanceof Refusal ? State.REFUSED : State.DOWN;
  }

  private List<Stream> openStreams() {
    return set.streams.stream().filter(s -> s.address == this && s.takesRequests()).toList();
  }

  /** Returns the pending ones, oldest first. */
  private List<Stream> dials() {
    return set.streams.stream().filter(s -> s.address == this && s.isDial()).toList();
  }

  private Stream firstHandshake() {
    return dials().stream().filter(s -> s.phase == Phase.HANDSHAKING).findFirst().orElse(null);
  }

  /** True if the address's first dial is pending, and younger than the limit. */
  boolean isAwaited(long nowMs, long limitMs) {
    return openStreams().stream().noneMatch(stream -> stream.files == set.files)
        && failure == null && !set.isDue(nowMs, firstAtMs + limitMs);
  }

  /** Keeps one stream to each node behind the address. */
  void noteOpened(Stream opened) {
    failure = null;
    for (Stream old : openStreams()) {
      if (old != opened && old.state.isSameNodeAs(opened.state)) {
        if (old.health == Health.SILENT || old.phase == Phase.RETIRING) {
          old.drain();
        } else {
          duplicates++;
          opened.close();
        }
        return;
      }
    }
  }

  void noteFailure(long nowMs, Throwable error) {
    if (!(failure instanceof Refusal) && error instanceof Refusal && state() == State.RETIRING) {
      set.cell.log.irreplaceable(target, error);
    }
    beginPause(nowMs, Event.DIAL_FAILED);
    failure = error;
    failedAtMs = nowMs;
    failures++;
    duplicates = 0;
  }

  /** Records for error messages why the address is of no use. */
  void explain(long nowMs, Outage outage) {
    State state = state();
    List<Stream> dials = dials();
    boolean isUnreached = state == State.DOWN || state == State.REFUSED;
    if (isUnreached && failure != null) {
      outage.noteError(target, failure);
    }
    if (state == State.SILENT
        || isUnreached && !dials.isEmpty() && nowMs >= dials.get(0).dialedAtMs + set.patienceMs) {
      outage.noteSilence(target);
    }
  }
}
