package holdfast;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.Consumer;

/** The options of an acquire. They are immutable: each method returns a modified copy. */
public final class LockOptions {
  static final long USUAL_TTL_MS = 10_000;

  private Lease.Terms terms = new Lease.Terms(USUAL_TTL_MS, 0);
  private List<String> names = List.of();
  private String mode = "exclusive";
  private int capacity;
  private int permits = 1;
  private String reason = "";
  private long maxHoldMs;
  private String value; // only for an election

  private LockOptions() {}

  /** Returns the default options: an exclusive lock with a TTL of 10 s. */
  public static LockOptions defaults() {
    return new LockOptions();
  }

  /** Sets the TTL, which is how long the lock outlives a crashed holder: 500 ms to 24 h. */
  public LockOptions withTtl(Duration ttl) {
    return changed(copy -> copy.terms = new Lease.Terms(ttl.toMillis(), terms.minHoldMs()));
  }

  /** Acquires all the locks in shared mode, which admits other shared holders. */
  public LockOptions shared() {
    return changed(copy -> copy.mode = "shared");
  }

  /** Acquires additional locks in the same request: either all are granted, or none. */
  public LockOptions withNames(String... names) {
    return changed(copy -> copy.names = List.of(names));
  }

  /** Makes the first name a semaphore with this capacity. Other names remain locks. */
  public LockOptions withCapacity(int capacity) {
    return changed(copy -> copy.capacity = capacity);
  }

  /** Sets how many permits of a semaphore to acquire. The default is one. */
  public LockOptions withPermits(int permits) {
    return changed(copy -> copy.permits = permits);
  }

  /** Sets the reason for holding the lock, which other clients can see. */
  public LockOptions withReason(String reason) {
    return changed(copy -> copy.reason = Objects.requireNonNull(reason));
  }

  /** Keeps the lock held for this long after the grant, even after a release or crash. */
  public LockOptions withMinHold(Duration least) {
    return changed(copy -> copy.terms = new Lease.Terms(terms.ttlMs(), least.toMillis()));
  }

  /**
   * Limits how long the lock is held; zero means no limit. The client then reports a loss and
   * releases the lock, without waiting for the work to stop.
   */
  public LockOptions withMaxHold(Duration most) {
    if (most.isNegative() || most.compareTo(Duration.ofDays(365)) > 0) {
      throw new IllegalArgumentException(
          "the maximum hold is " + most + ", and must be 0 (no limit) to 365 days");
    }
    return changed(copy -> copy.maxHoldMs = most.isZero() ? 0 : Math.max(most.toMillis(), 1));
  }

  long maxHoldMs() {
    return maxHoldMs;
  }

  Lease.Terms terms() {
    return terms;
  }

  boolean isOneExclusiveLock() {
    return mode.equals("exclusive") && names.isEmpty() && capacity == 0 && permits == 1;
  }

  boolean isElection() {
    return value != null;
  }

  LockOptions forElection(String value) {
    if (!isOneExclusiveLock()) {
      throw new IllegalArgumentException("an election has one name and one leader:"
          + " shared, withNames, withCapacity and withPermits don't apply to campaign");
    }
    return changed(copy -> copy.value = Objects.requireNonNull(value, "value"));
  }

  Map<String, Object> body(String name, boolean wait) {
    if (isElection()) {
      return Map.of("locks", List.of(Map.of("name", name, "kind", "election")), "value", value,
          "wait", wait, "reason", reason);
    }
    var locks = new ArrayList<Object>();
    locks.add(Map.of("name", name, "mode", mode, "capacity", capacity, "permits", permits));
    names.forEach(each -> locks.add(Map.of("name", each, "mode", mode)));
    return Map.of("locks", locks, "wait", wait, "reason", reason);
  }

  private LockOptions changed(Consumer<LockOptions> change) {
    var copy = new LockOptions();
    copy.terms = terms;
    copy.names = names;
    copy.mode = mode;
    copy.capacity = capacity;
    copy.permits = permits;
    copy.reason = reason;
    copy.maxHoldMs = maxHoldMs;
    copy.value = value;
    change.accept(copy);
    return copy;
  }
}
