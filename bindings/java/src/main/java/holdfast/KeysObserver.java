package holdfast;

import java.util.List;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Follows the keys under one prefix. {@link Keys#observe} creates it.
 *
 * <p>It contacts the cell only during a call of {@link #next}, and queues nothing in between. A
 * slow reader therefore skips states, but never sees part of a transaction, or an older state after
 * a newer one. Any thread may use it. Concurrent calls of {@code next} take turns, and each state
 * goes to one of them.
 */
public final class KeysObserver implements AutoCloseable {
  private final String prefix;
  private final ObserverReads reads;
  private final ReentrantLock reading = new ReentrantLock(); // guards the fields below
  private final Mirror mirror;
  private boolean mustLoad = true;
  private List<KeyValue> reported; // null before the first report

  KeysObserver(Cell cell, Scope clientScope, String prefix) {
    this.prefix = prefix;
    reads = new ObserverReads(cell, clientScope, prefix);
    mirror = new Mirror(prefix, this::read);
  }

  /**
   * Returns the current keys on the first call, even if there are none. Each later call waits until
   * they differ from those returned last. While the cell is unreachable, it retries without a time
   * limit, and logs one warning after 30 s.
   *
   * @return an unmodifiable list of all the keys, as from {@link Keys#list}
   * @throws HoldfastException with the code closed if the observer or its client is closed; with
   *     unavailable if only other cells have responded for 30 s, as after a restore; or if retrying
   *     can't help, for example with invalidArgument or permissionDenied
   * @throws InterruptedException if the thread is interrupted; the observer remains usable
   */
  public List<KeyValue> next() throws HoldfastException, InterruptedException {
    reading.lockInterruptibly();
    try {
      while (true) {
        if (advance()) {
          List<KeyValue> keys = mirror.keys();
          if (!keys.equals(reported)) {
            reported = keys;
            return keys;
          }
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

  /** Takes one step, and returns true if the mirror is then consistent. */
  private boolean advance() throws HoldfastException, InterruptedException {
    try {
      if (mustLoad) {
        mirror.load();
        mustLoad = false;
      } else {
        poll();
      }
    } catch (HoldfastException error) {
      mustLoad = true;
      if (!Mirror.isOutdated(error)) {
        throw error;
      }
      reads.sleep(Pace.jitter(ObserverReads.COMPACTED_PAUSE_MS));
    }
    return !mustLoad;
  }

  private void poll() throws HoldfastException, InterruptedException {
    long cursor = mirror.cursor();
    Answer page = reads.read(KeyReads.poll(prefix, cursor));
    mirror.checkRules(page);
    if (page.list("items").isEmpty()) {
      // Don't spin if the poll returns without waiting.
      reads.sleep(page.sentMs() + Pace.SHORT_WAIT_MS - Clock.nowMs());
    }
    if (cursor == 0) {
      mustLoad = true; // a poll from a new cell's cursor omits compacted events without an error
    } else if (page.flag("more")) {
      mustLoad = true; // in case of an interrupt, since the page may end inside a transaction
      mustLoad = !mirror.catchUp(page);
    } else {
      mirror.apply(page, page.revision("upto"));
    }
  }

  private Answer read(Request request) throws HoldfastException, InterruptedException {
    // Fail on a TLS error only before the first report. Later, a certificate rotation may cause it.
    request.givesUp = reported == null;
    return reads.read(request);
  }
}
