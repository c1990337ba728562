package holdfast;

/**
 * Slows down the retries of one request in an outage. Each retry may cost a node a TLS handshake,
 * and the handshakes of many clients would keep the cell from recovering.
 */
final class Backoff {
  static final long LONGEST_DELAY_MS = 8000;
  // A lease with a short TTL can expire in a normal failover, which must not delay the retries.
  private static final long USUAL_FAILOVER_MS = 1000;
  // A call's delay ends before its time limit, by this much for each address of a majority, because
  // the others may be hung. It is then at most LAST_ATTEMPTS_EVERY_MS.
  private static final long LAST_ATTEMPT_TAKES_MS = 1000;
  private static final long LAST_ATTEMPTS_EVERY_MS = 600;

  /** No attempt starts before this time. */
  long untilMs = Long.MIN_VALUE;

  private final OutageDelay shared;
  private final Request request;
  private final long limitMs; // when the call gives up
  private final Runnable onEnd; // runs when the delay ends early
  private double delayMs;

  Backoff(OutageDelay shared, Request request, long limitMs, Runnable onEnd) {
    this.shared = shared;
    this.request = request;
    this.limitMs = limitMs;
    this.onEnd = onEnd;
  }

  /**
   * Doubles the delay after an attempt that is overdue or has failed. The delay takes effect once
   * it exceeds the attempt timeout, so the first retries, which a failover needs, don't wait.
   */
  void doubleAfter(Attempt attempt, boolean isOverdue, int addresses) {
    boolean frees = request.freesUntilMs != null;
    if (attempt.isHinted || frees && Clock.nowMs() < request.freesUntilMs.getAsLong()) {
      return;
    }
    long timeoutMs = Pace.attemptTimeoutMs(request.ttlMs);
    double leastMs = isOverdue ? timeoutMs / 8.0 : Pace.FIRST_PAUSE_MS;
    if (frees) { // the expired lease's renewals have been failing for over half its TTL
      leastMs = Math.max(leastMs, request.ttlMs / 2.0 - USUAL_FAILOVER_MS);
    }
    boolean isFirstRetry = delayMs == 0 && !frees;
    delayMs = shared.raise(Math.min(Math.max(2 * delayMs, leastMs), LONGEST_DELAY_MS));
    shared.backoffs.add(this);
    // An inherited delay may be from an outage that has ended, so the first retry neither waits for
    // it nor doubles it. Otherwise each new request would double the shared delay at once.
    if (isFirstRetry) {
      delayMs = leastMs;
    }
    long sentMs = attempt.sentMs;
    long endMs = Long.MIN_VALUE;
    if (delayMs > timeoutMs) {
      shared.delayedAtMs = Clock.nowMs();
      endMs = sentMs + Pace.jitter((long) delayMs);
    }
    long recoveryMs = shared.recoveryDelayMs(attempt.target, timeoutMs);
    if (recoveryMs > 0) {
      long sinceMs = Math.min(Clock.nowMs(), sentMs + attempt.request.waitMs);
      endMs = Math.max(endMs, sinceMs + recoveryMs);
    }
    long lastFromMs = limitMs - (addresses / 2 + 1) * LAST_ATTEMPT_TAKES_MS;
    long soonMs = sentMs + Math.min(LAST_ATTEMPTS_EVERY_MS, limitMs / 2 - sentMs / 2);
    untilMs = Math.min(endMs, Math.max(lastFromMs, soonMs));
  }

  /** Starts over. The jitter keeps all requests from retrying at once. */
  void end() {
    forget();
    delayMs = 0;
    untilMs = Math.min(untilMs, Clock.nowMs() + Pace.jitter(Pace.attemptTimeoutMs(request.ttlMs)));
    onEnd.run();
  }

  void forget() {
    shared.backoffs.remove(this);
  }
}
