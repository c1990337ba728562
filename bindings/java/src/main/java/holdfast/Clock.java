package holdfast;

import java.io.FileInputStream;
import java.io.IOException;
import java.nio.charset.StandardCharsets;

/** A monotonic clock that goes on while the machine sleeps, as the cell's leases do. */
final class Clock {
  private static final long NOISE_MS = 20;
  private static final long ORIGIN = System.nanoTime();
  private static final double BOOT_MS = uptimeMs() - awakeMs();
  private static long wallOffsetMs = System.currentTimeMillis() - awakeMs();
  private static long sleptMs;

  private Clock() {}

  static synchronized long nowMs() {
    long offsetMs = System.currentTimeMillis() - awakeMs();
    long jumpMs = offsetMs - wallOffsetMs;
    // The wall clock has jumped: the machine slept, or somebody set it. The uptime tells which.
    // Without one, a jump forward counts as sleep.
    if (Math.abs(jumpMs) > NOISE_MS) {
      wallOffsetMs = offsetMs;
      double measuredMs = uptimeMs() - awakeMs() - BOOT_MS;
      sleptMs = Math.max(sleptMs, Double.isNaN(measuredMs) ? sleptMs + jumpMs : (long) measuredMs);
    }
    return awakeMs() + sleptMs;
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
