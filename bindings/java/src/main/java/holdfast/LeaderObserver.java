package holdfast;

import static holdfast.HoldfastException.hasCode;

import java.util.Optional;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Follows the leader of one election. {@link Client#observe} creates it.
 *
 * <p>It contacts the cell only during a call of {@link #next}, and queues nothing in between. A
 * slow reader therefore skips states, but never sees an older term after a newer one. Any thread
 * may use it. Concurrent calls of {@code next} take turns, and each state goes to one of them.
 */
public final class LeaderObserver implements AutoCloseable {
  private final String name;
  private final ObserverReads reads;
  private final ReentrantLock reading = new ReentrantLock(); // guards the fields below
  private String cursor; // null if a new one is needed
  private boolean mayHaveChanged;
  private boolean hasReported;
  private Optional<Leader> reported = Optional.empty();

  LeaderObserver(Cell cell, Scope clientScope, String name) {
    this.name = name;
    reads = new ObserverReads(cell, clientScope, name);
  }

  /**
   * Returns the current state on the first call. Each later call waits until the state differs from
   * the one returned last: there is a new leader, a new value, or a vacancy. While the cell is
   * unreachable, it retries without a time limit, and logs one warning after 30 s.
   *
   * @return the leader, or an empty Optional if there is none
   * @throws HoldfastException with the code closed if the observer or its client is closed; with
   *     unavailable if only other cells have responded for 30 s, as after a restore; or if retrying
   *     can't help, for example with invalidArgument or permissionDenied
   * @throws InterruptedException if the thread is interrupted; the observer remains usable
   */
  public Optional<Leader> next() throws HoldfastException, InterruptedException {
    reading.lockInterruptibly();
    try {
      while (true) {
        try {
          if (advance()) {
            return reported;
          }
        } catch (HoldfastException error) {
          recover(error);
        }
      }
    } finally {
      reading.unlock();
    }
  }

  /** Closes the observer. A call of next() that is waiting then throws. */
  @Override
  public void close() {
    reads.close();
  }

  /** Sends one request, and returns true if it found a new state to report. */
  private boolean advance() throws HoldfastException, InterruptedException {
    if (cursor == null) {
      // Get the cursor before reading the lock, so that no change falls between the two.
      cursor = read(Reads.cursor(name)).text("revision");
      mayHaveChanged = true;
    } else if (mayHaveChanged) {
      return readState();
    } else {
      Answer events = reads.read(Reads.events(name, cursor));
      // A new cell's cursor is 0, and a poll from 0 omits compacted events without an error. After
      // such a poll, read the lock even if no event arrived.
      mayHaveChanged = !events.list("items").isEmpty() || cursor.equals("0");
      boolean isBehind = mayHaveChanged && events.flag("more");
      cursor = isBehind ? null : events.text("upto");
      if (events.list("items").isEmpty()) { // don't spin if the poll returns without waiting
        reads.sleep(events.sentMs() + Pace.SHORT_WAIT_MS - Clock.nowMs());
      }
    }
    return false;
  }

  private boolean readState() throws HoldfastException, InterruptedException {
    Optional<Leader> leader = Leader.of(read(Reads.lock(name)));
    final boolean isNews = !hasReported || !leader.equals(reported);
    mayHaveChanged = false;
    hasReported = true;
    reported = leader;
    return isNews;
  }

  private Answer read(Request request) throws HoldfastException, InterruptedException {
    // Fail on a TLS error only before the first report. Later, a certificate rotation may cause it.
    request.givesUp = !hasReported;
    return reads.read(request);
  }

  private void recover(HoldfastException error) throws HoldfastException, InterruptedException {
    if (!hasCode(error, "compacted")) {
      throw error;
    }
    cursor = null;
    reads.sleep(Pace.jitter(ObserverReads.COMPACTED_PAUSE_MS));
  }
}
