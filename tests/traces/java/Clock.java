package holdfast;

/** Replaces the package's clock with virtual time, which only Scheduler advances. */
final class Clock {
  private static final long ORIGIN_MS = 3_600_000; // the client takes a time of 0 to be long ago

  static long atMs;

  private Clock() {}

  static long nowMs() {
    return ORIGIN_MS + atMs;
  }

  static long awakeMs() {
    return nowMs();
  }
}
