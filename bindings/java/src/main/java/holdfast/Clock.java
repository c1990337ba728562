package holdfast;

import java.io.FileInputStream;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.atomic.AtomicReference;

/** A monotonic clock that keeps running while the machine is suspended, as leases do. */
final class Clock {
  private static final long NOISE_MS = 20;
  private static final long ORIGIN = System.nanoTime();
  private static final double BOOT_MS = uptimeMs() - awakeMs();
  private static final AtomicReference<Offsets> OFFSETS =
      new AtomicReference<>(new Offsets(System.currentTimeMillis() - awakeMs(), 0));

  /** How far the wall clock and this clock are ahead of awakeMs(). */
  private record Offsets(long wallMs, long sleptMs) {}

  private Clock() {}

  static long nowMs() {
    while (true) {
      Offsets known = OFFSETS.get();
      // Read awakeMs() before and after the wall clock, or preemption between the reads would look
      // like a jump of the wall clock. Each jump opens /proc/uptime, which takes a lock in the JDK.
      long beforeMs = awakeMs();
      long byWallMs = System.currentTimeMillis() - known.wallMs;
      long afterMs = awakeMs();
      if (byWallMs >= beforeMs - NOISE_MS && byWallMs <= afterMs + NOISE_MS) {
        return afterMs + known.sleptMs;
      }
      Offsets next = afterJump(known, byWallMs - afterMs);
      if (OFFSETS.compareAndSet(known, next)) {
        return awakeMs() + next.sleptMs;
      }
    }
  }

  private static Offsets afterJump(Offsets known, long jumpMs) {
    // The uptime shows whether the machine was suspended or the wall clock was set. If the uptime
    // is unavailable, a forward jump counts as a suspension.
    double measuredMs = uptimeMs() - awakeMs() - BOOT_MS;
    long sleptMs = Double.isNaN(measuredMs) ? known.sleptMs + jumpMs : (long) measuredMs;
    return new Offsets(known.wallMs + jumpMs, Math.max(known.sleptMs, sleptMs));
  }

  static long awakeMs() {
    return (System.nanoTime() - ORIGIN) / 1_000_000;
  }

  private static double uptimeMs() {
    try (var file = new FileInputStream("/proc/uptime")) {
      String text = new String(file.readNBytes(64), StandardCharsets.US_ASCII);
      return Double.parseDouble(text.split(" ")[0]) * 1000;
    } catch (IOException | NumberFormatException notLinux) {
      return Double.NaN;
    }
  }
}
