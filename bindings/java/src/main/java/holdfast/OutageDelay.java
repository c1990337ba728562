package holdfast;

import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;

/**
 * The longest retry delay of a client's requests since the cell last responded. Requests inherit
 * it. Otherwise a loop that starts new requests, as lead() does, would reset it.
 */
final class OutageDelay {
  // How long after a failed attempt other requests inherit its delay. It exceeds the longest delay.
  private static final long DELAY_LASTS_MS = 10_000;
  // For RECOVERY_LASTS_MS after a delay last took effect, a retry over TLS waits for a multiple of
  // the latest response time, up to a multiple of the attempt timeout.
  private static final long RECOVERY_LASTS_MS = 60_000;
  private static final int RECOVERY_RESPONSE_TIMES = 4;
  private static final int RECOVERY_TIMEOUTS = 5;

  /** Those with a delay. */
  final Set<Backoff> backoffs = new LinkedHashSet<>();

  /** When a delay last took effect. */
  long delayedAtMs = Long.MIN_VALUE;

  private double delayMs;
  private long raisedAtMs;
  private long responseMs; // of the latest response; it counts for DELAY_LASTS_MS
  private long respondedAtMs;

  /** Returns the longer of the given and the shared delay, and makes it the shared one. */
  double raise(double ms) {
    delayMs = Clock.nowMs() < raisedAtMs + DELAY_LASTS_MS ? Math.max(ms, delayMs) : ms;
    raisedAtMs = Clock.nowMs();
    return delayMs;
  }

  /**
   * Ends the requests' current delays only after a timely response, because their retries would
   * slow down an overloaded cell further. Ignores the response time of a long poll, which the node
   * may have held for any part of the wait.
   */
  void onAnswer(Attempt attempt) {
    delayMs = 0;
    if (!attempt.hasMissed) {
      endAll();
    }
    if (!attempt.request.isLongWait()) {
      respondedAtMs = Clock.nowMs();
      responseMs = respondedAtMs - attempt.sentMs - attempt.request.waitMs;
    }
  }

  /**
   * Returns how long the retry of an attempt at the target waits for a cell that is slow after an
   * outage, or 0. If every attempt is overdue, the handshakes of the first retries alone can keep
   * the cell that slow.
   */
  long recoveryDelayMs(Endpoint.Target target, long attemptTimeoutMs) {
    long ms = RECOVERY_RESPONSE_TIMES * responseMs;
    boolean applies = ms > attemptTimeoutMs && target.endpoint().usesTls()
        && Clock.nowMs() < delayedAtMs + RECOVERY_LASTS_MS
        && Clock.nowMs() < respondedAtMs + DELAY_LASTS_MS;
    return applies ? Math.min(ms, RECOVERY_TIMEOUTS * attemptTimeoutMs) : 0;
  }

  /** True if the cell may still be recovering, and can't spare a handshake. */
  boolean isRecent() {
    return Clock.nowMs() < delayedAtMs + DELAY_LASTS_MS;
  }

  void endAll() {
    List.copyOf(backoffs).forEach(Backoff::end);
  }
}
