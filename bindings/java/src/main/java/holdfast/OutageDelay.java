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

  /** Those with a delay. */
  final Set<Backoff> backoffs = new LinkedHashSet<>();

  /** When a delay last took effect. */
  long delayedAtMs = Long.MIN_VALUE;

  private double delayMs;
  private long raisedAtMs;

  /** Returns the longer of the given and the shared delay, and makes it the shared one. */
  double raise(double ms) {
    delayMs = Clock.nowMs() < raisedAtMs + DELAY_LASTS_MS ? Math.max(ms, delayMs) : ms;
    raisedAtMs = Clock.nowMs();
    return delayMs;
  }

  /**
   * Ends the requests' current delays only after a timely response, because their retries would
   * slow down an overloaded cell further.
   */
  void onAnswer(boolean isTimely) {
    delayMs = 0;
    if (isTimely) {
      endAll();
    }
  }

  /** True if the cell may still be recovering, and can't spare a handshake. */
  boolean isRecent() {
    return Clock.nowMs() < delayedAtMs + DELAY_LASTS_MS;
  }

  void endAll() {
    List.copyOf(backoffs).forEach(Backoff::end);
  }
}
