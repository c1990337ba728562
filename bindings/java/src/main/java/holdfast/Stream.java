package holdfast;

import static holdfast.Pace.LONG_AGO;
import static holdfast.Pace.NEVER;
import static java.lang.Math.max;
import static java.lang.Math.min;

import holdfast.Attempt.Outcome;
import java.io.IOException;
import java.net.ProtocolException;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.net.ssl.SSLContext;

/** One connection to a node, which carries many requests. */
final class Stream implements WebSocket.Listener {
  static final long LONGEST_DIAL_MS = 30_000;
  private static final long LONGEST_SILENCE_MS = 120_000; // after which a node closes a stream
  private static final long PING_IDLE_AFTER_MS = 20_000;
  // The cap on the adaptive part of a timeout. Without it, a holder that has seen one slow response
  // would notice a hung node too late.
  private static final int MAX_PATIENCES = 3;
  private static final Pattern RESPONSE_LINE = Pattern.compile("(\\d{1,18}) (\\d{3})\n");

  /** The stage of a stream's life. It only moves forward. */
  enum Phase {
    DIALING, // has no TCP connection yet
    HANDSHAKING, // awaits the node's first state
    SERVING,
    RETIRING, // takes requests until it has been replaced
    DRAINING, // takes no requests, and closes once it has none
    CLOSED
  }

  /** Ranks the open streams, from best to worst. */
  enum Health {
    GOOD,
    DEGRADED, // its node knows no leader or an outdated one, or is a stuck follower
    SILENT // it hasn't responded to a ping in time
  }

  final Address address;
  final SSLContext files; // null without TLS
  final long dialedAtMs;
  NodeState state = NodeState.UNKNOWN;
  Phase phase = Phase.DIALING;
  Health health = Health.GOOD;
  long heardAtMs = LONG_AGO;

  private final Streams set;
  private final WebSocket connection;
  private final Map<Long, Attempt> pending = new LinkedHashMap<>();
  private long lastId;
  private long uploadMs; // the sum over the pending attempts
  private boolean isStuck;
  private long retiredAtMs;
  private long sentAtMs;
  private long pingedAtMs = NEVER; // unless a ping is pending
  private long progressAtMs; // of the latest usable response or change of state
  private long failedAtMs = LONG_AGO; // of the latest failed attempt
  private long responseTimeMs; // the latest one, except those of long polls
  private long pingTimeMs; // the latest response time of a ping or the handshake

  /** Starts to dial. */
  Stream(Streams set, Address address, long nowMs) {
    this.set = set;
    this.address = address;
    files = set.files;
    dialedAtMs = nowMs;
    connection = new WebSocket(address.target, files, this);
  }

  boolean isDial() {
    return phase == Phase.DIALING || phase == Phase.HANDSHAKING;
  }

  /** Returns for how long a dial has been held up by this process, and not by its node. */
  long localDelayMs(long nowMs) {
    return max(nowMs - dialedAtMs - connection.waitedMs(), 0);
  }

  boolean takesRequests() {
    return phase == Phase.SERVING || phase == Phase.RETIRING;
  }

  boolean isGood() {
    return takesRequests() && health == Health.GOOD;
  }

  boolean isBetterThan(Stream other) {
    if (health != other.health) {
      return health.compareTo(other.health) < 0;
    } else if (health == Health.GOOD && state.leads() != other.state.leads()) {
      return state.leads();
    } else if (failedAtMs != other.failedAtMs) {
      return failedAtMs < other.failedAtMs;
    }
    return address.order < other.address.order;
  }

  Attempt send(long nowMs, Request.Message message, Consumer<Outcome> finish) {
    long ownUploadMs = Pace.uploadMs(message.bodyBytes());
    uploadMs += ownUploadMs;
    var attempt = new Attempt(this, ++lastId, nowMs, message.waitMs(), ownUploadMs,
        nowMs + message.waitMs() + uploadMs, finish);
    pending.put(attempt.id(), attempt);
    write(nowMs, attempt.id() + " " + message.line() + "\n" + message.body());
    set.reviewBy(attempt.expectedAtMs() + set.patienceMs / 2);
    return attempt;
  }

  /** Tells the node that it needn't respond. The request may still take effect. */
  void cancel(long nowMs, Attempt attempt) {
    write(nowMs, attempt.id() + " CANCEL\n");
    forget(attempt);
  }

  void ping(long nowMs) {
    if (pingedAtMs == NEVER && !isDial() && phase != Phase.CLOSED) {
      pingedAtMs = nowMs;
      write(nowMs, "0 PING\n");
      set.reviewBy(nowMs + pingAllowanceMs());
    }
  }

  private void write(long nowMs, String message) {
    sentAtMs = nowMs;
    connection.send(message);
  }

  private void forget(Attempt attempt) {
    pending.remove(attempt.id());
    uploadMs -= attempt.uploadMs();
    if (phase == Phase.DRAINING) {
      drain();
    }
  }

  /**
   * Returns how late a response may be. That grows for a distant or busy node, because the pings of
   * many clients would otherwise keep a busy node busy.
   */
  private long allowanceMs() {
    return allowanceForMs(responseTimeMs);
  }

  /** Stays short if only requests are slow, which leaves a holder time for a slow copy. */
  private long pingAllowanceMs() {
    return allowanceForMs(min(responseTimeMs, pingTimeMs));
  }

  private long allowanceForMs(long responseMs) {
    return set.patienceMs / 2 + min(2 * responseMs, MAX_PATIENCES * set.patienceMs);
  }

  /** Pings, and notices a stream that has timed out, or has become silent or stuck. */
  void checkTimes(long nowMs) {
    if (phase == Phase.CLOSED) {
      return;
    }
    if (isDial() && set.isDue(nowMs, dialedAtMs + LONGEST_DIAL_MS)
        || health == Health.SILENT && set.isDue(nowMs, heardAtMs + LONGEST_SILENCE_MS)) {
      fail(nowMs, new IOException(Outage.NO_RESPONSE));
    } else if (!isDial()) {
      checkResponses(nowMs);
    }
  }

  private void checkResponses(long nowMs) {
    // No response can clear an unused stream, which may be needed when the others fail.
    if (isStuck && set.isDue(nowMs, failedAtMs + MAX_PATIENCES * set.patienceMs)
        && pending.isEmpty()) {
      isStuck = false;
    }
    long pingAtMs = sentAtMs + PING_IDLE_AFTER_MS;
    long expectedAtMs =
        pending.values().stream().mapToLong(Attempt::expectedAtMs).min().orElse(NEVER);
    if (!pending.isEmpty()) {
      long intervalMs =
          max(allowanceMs(), min(heardAtMs - expectedAtMs, MAX_PATIENCES * set.patienceMs));
      pingAtMs = min(pingAtMs, max(expectedAtMs, heardAtMs) + intervalMs);
      // In the second set, a response may be late only because it is large.
      if (!isStuck && !state.leads() && set != set.cell.bulk
          && set.isDue(nowMs, max(expectedAtMs, progressAtMs) + 2 * allowanceMs())) {
        isStuck = true;
        failedAtMs = nowMs;
      }
    }
    if (pingedAtMs == NEVER && set.isDue(nowMs, pingAtMs)) {
      ping(nowMs);
      if (nowMs > expectedAtMs) { // errors name this node, even if it responds to pings
        set.explainAddresses(nowMs);
        set.cell.outage.noteSilence(address.target);
      }
    } else if (health != Health.SILENT && set.isDue(nowMs, pingedAtMs + pingAllowanceMs())) {
      health = Health.SILENT;
      set.streams.forEach(other -> other.ping(nowMs)); // a firewall may have dropped them all
    }
  }

  /**
   * Whether the node has only just lost its leader. The handshakes of a search would delay that
   * election, because all clients behind a load balancer would search at once.
   */
  boolean isElecting(long nowMs) {
    return takesRequests() && health != Health.SILENT && state.leader() == 0
        && !set.isDue(nowMs, progressAtMs + 2 * allowanceMs());
  }

  /** Updates the health. Only arriving bytes end a silence. */
  void rate() {
    if (health != Health.SILENT) {
      boolean isDegraded = state.leader() == 0 || isStuck
          || set.streams.stream().anyMatch(other -> state.isOutdatedBy(other.state));
      health = isDegraded ? Health.DEGRADED : Health.GOOD;
    }
  }

  /** Records a recovery, so that the next fault meets quick dials. True if it needs a review. */
  boolean noteUsable(long nowMs) {
    set.addresses.forEach(each -> each.handshakes = 0);
    address.failures = 0;
    progressAtMs = nowMs;
    boolean wasStuck = isStuck;
    isStuck = false;
    return wasStuck;
  }

  void noteUnusable(long nowMs) {
    failedAtMs = nowMs;
    if (!state.leads() && !isStuck) {
      isStuck = true;
      set.review(nowMs);
    }
  }

  void retireIfOutdated(long nowMs) {
    if (isDial() && address.isDropped) {
      close();
    } else if (phase == Phase.SERVING
        && (state.retire() || address.isDropped || files != set.files)) {
      phase = Phase.RETIRING;
      retiredAtMs = nowMs;
    }
  }

  /**
   * True if this stream makes a retiring one unnecessary. It may be retiring too, because with an
   * expired certificate every stream is.
   */
  boolean replaces(Stream old) {
    return this != old && isGood() && !address.isDropped && (old.address.isDropped
        || address == old.address && (phase == Phase.SERVING || dialedAtMs >= old.retiredAtMs));
  }

  void drain() {
    phase = Phase.DRAINING;
    if (pending.isEmpty()) {
      close();
    }
  }

  void close() {
    phase = Phase.CLOSED;
    connection.close();
    set.streams.remove(this);
  }

  /** Takes the stream out of use, and fails its attempts. The caller must close or drain it. */
  void abort(long nowMs, Throwable error) {
    final boolean wasInUse = phase != Phase.DRAINING;
    phase = Phase.DRAINING;
    if (wasInUse) {
      address.noteFailure(nowMs, error);
    }
    if (wasInUse && set.isNeedy()) { // otherwise the failure explains no caller's wait
      set.cell.noteFailure(address.target, error);
    }
    pending.values().forEach(each -> each.finish().accept(new Outcome(each, 0, "", "", error)));
    pending.clear();
    uploadMs = 0;
  }

  private void fail(long nowMs, Throwable cause) {
    abort(nowMs, Refusal.classify(set.cell, address.target, cause));
    close();
  }

  @Override
  public void onConnected() {
    phase = Phase.HANDSHAKING;
    heardAtMs = Clock.nowMs();
    address.handshakes++;
    set.review(heardAtMs);
  }

  @Override
  public void onFailure(Throwable error) {
    long nowMs = Clock.nowMs();
    fail(nowMs, error);
    set.review(nowMs);
  }

  @Override
  public void onInput(List<String> messages) {
    long nowMs = Clock.nowMs();
    final boolean wasSilent = health == Health.SILENT;
    if (!isDial()) {
      hear(nowMs);
    }
    try {
      for (int i = 0; i < messages.size() && phase != Phase.CLOSED; i++) {
        receive(nowMs, messages.get(i));
      }
    } catch (ProtocolException error) {
      onFailure(error);
    }
    if (wasSilent) {
      set.review(nowMs);
    }
  }

  private void hear(long nowMs) {
    if (pingedAtMs != NEVER) {
      responseTimeMs = nowMs - pingedAtMs;
      pingTimeMs = responseTimeMs;
    }
    heardAtMs = nowMs;
    pingedAtMs = NEVER;
    if (health == Health.SILENT) {
      health = Health.DEGRADED; // until the review has rated it
    }
    if (!pending.isEmpty()) {
      set.reviewBy(nowMs + set.patienceMs / 2); // the allowance may have shrunk
    }
  }

  private void receive(long nowMs, String text) throws ProtocolException {
    Matcher line = RESPONSE_LINE.matcher(text);
    if (!line.lookingAt()) {
      throw notFromNode(text);
    }
    long id = Long.parseLong(line.group(1));
    String body = text.substring(line.end());
    Attempt attempt = pending.get(id);
    if (id == 0) {
      receiveState(nowMs, body);
    } else if (attempt != null) {
      if (attempt.waitMs() <= Pace.SHORT_WAIT_MS) {
        responseTimeMs = max(0, nowMs - attempt.sentMs() - attempt.waitMs());
      }
      forget(attempt);
      int status = Integer.parseInt(line.group(2));
      attempt.finish().accept(new Outcome(attempt, status, body, state.cell(), null));
    }
  }

  private void receiveState(long nowMs, String body) throws ProtocolException {
    NodeState latest = NodeState.parse(body);
    if (latest == null) {
      throw notFromNode(body);
    } else if (latest.equals(state)) {
      return;
    }
    state = latest;
    isStuck = false;
    progressAtMs = nowMs;
    if (isDial()) {
      phase = Phase.SERVING;
      responseTimeMs = nowMs - heardAtMs;
      pingTimeMs = responseTimeMs;
      heardAtMs = nowMs;
      sentAtMs = nowMs;
      address.noteOpened(this);
    }
    set.review(nowMs); // before the next response, which may come from another cell
  }

  private static ProtocolException notFromNode(String text) {
    return new ProtocolException(
        "the other side of the stream is not a node: " + Messages.excerpt(text));
  }
}
