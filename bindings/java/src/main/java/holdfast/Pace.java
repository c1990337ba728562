package holdfast;

import java.util.concurrent.ThreadLocalRandom;

/** The times between the tries of a request. */
final class Pace {
  /** The shortest wait that a node takes. A longer one ties up a connection. */
  static final long SHORT_WAIT_MS = 100;

  private static final long FIRST_PAUSE_MS = 10;

  private Pace() {}

  /** A try is overdue after one beat. */
  static long beatMs(long ttlMs) {
    return Math.min(ttlMs / 20, 1000);
  }

  /**
   * The beat of a race's first attempt. At the pace of a short TTL, every commit of a distant cell
   * would be overdue, which drops the leader hint. Without a hint, as behind a load balancer, the
   * attempt may have reached a frozen follower, so the retry must not be delayed.
   */
  static long firstBeatMs(long ttlMs, boolean hasHint) {
    return hasHint ? Math.max(beatMs(ttlMs), 500) : beatMs(ttlMs);
  }

  /** A fixed beat can fall into step with a round robin, and always meet its silent node. */
  static long jitter(long ms) {
    return ThreadLocalRandom.current().nextLong(ms / 2, ms + 1);
  }

  static long pauseMs(int failures, long beatMs) {
    return jitter(Math.min(FIRST_PAUSE_MS << Math.min(failures, 10), beatMs));
  }
}
