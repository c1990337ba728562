package holdfast;

import static holdfast.HoldfastException.hasCode;

import java.util.Optional;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Follows the leader of one election. {@link Client#observe} creates it.
 *
 * <p>It contacts the cell only during a call of {@link #next}, and queues nothing in between. A
 * slow reader therefore skips states, but never sees an older term after a newer one. Any thread
 * may use it. Concurrent calls of {@code next} take turns, and each state goes to one of them.
 */
public final class LeaderObserver implements AutoCloseable {
  private static final long LONG_POLL_MS = 5000; // bounds the time to detect a hung node
  private static final long POLL_EVERY_MS = 1000; // between short polls, and after compaction

  private final Cell cell;
  private final Scope clientScope;
  private final String name;
  private final Scope scope = new Scope();
  private final ReentrantLock reading = new ReentrantLock(); // guards the fields below
  private String cursor; // null if a new one is needed
  private boolean mayHaveChanged;
  private boolean hasReported;
  private Optional<Leader> reported = Optional.empty();
  private long newestTerm;

  LeaderObserver(Cell cell, Scope clientScope, String name) {
    this.cell = cell;
    this.clientScope = clientScope;
    this.name = name;
  }

  /**
   * Returns the current state on the first call. Each later call waits until the state differs from
   * the one returned last: there is a new leader, a new value, or a vacancy. While the cell is
   * unreachable, it retries without a time limit, and logs one warning after 30 s.
   *
   * @return the leader, or an empty Optional if there is none
   * @throws HoldfastException with the code closed if the observer or its client is closed, or if
   *     retrying can't help, for example with invalidArgument or permissionDenied
   * @throws InterruptedException if the thread is interrupted; the observer remains usable
   */
  public Optional<Leader> next() throws HoldfastException, InterruptedException {
    reading.lockInterruptibly();
    try {
      Loop.MAIN.execute(() -> cell.router.waiters.add(this));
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
      Loop.MAIN.execute(() -> cell.router.waiters.remove(this));
      reading.unlock();
    }
  }

  /** Closes the observer's connection. A call of next() that is waiting then throws. */
  @Override
  public void close() {
    Loop.MAIN.execute(
        () -> scope.end(new HoldfastException("closed", "the observer is closed", null)));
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
      Answer events = pollEvents();
      // A new cell's cursor is 0, and a poll from 0 omits compacted events without an error. After
      // such a poll, read the lock even if no event arrived.
      mayHaveChanged = !events.list("items").isEmpty() || cursor.equals("0");
      boolean isBehind = mayHaveChanged && Boolean.TRUE.equals(events.fields().get("more"));
      cursor = isBehind ? null : events.text("upto");
      if (events.list("items").isEmpty()) { // don't spin if a proxy responds without waiting
        sleep(events.sentMs() + Pace.SHORT_WAIT_MS - Clock.nowMs());
      }
    }
    return false;
  }

  private boolean readState() throws HoldfastException, InterruptedException {
    Request request = Reads.lock(name);
    long known = newestTerm;
    var describes = request.check;
    // Reject an older term. Reads are linearizable, but a response without the Holdfast-Cell header
    // may come from a restored copy of the cell.
    request.check = lock -> termOf(lock) != 0 && termOf(lock) < known
        ? "the response is stale: its leader's token is below " + known : describes.apply(lock);
    Answer lock = read(request);
    Optional<Leader> leader = Leader.of(lock);
    final boolean isNews = !hasReported || !leader.equals(reported);
    newestTerm = Math.max(newestTerm, termOf(lock));
    mayHaveChanged = false;
    hasReported = true;
    reported = leader;
    return isNews;
  }

  /** Polls for events. While descriptors are short, only the oldest waiters may long-poll. */
  private Answer pollEvents() throws HoldfastException, InterruptedException {
    Request waiting = Reads.events(name, cursor, LONG_POLL_MS);
    Request brief = Reads.events(name, cursor, 0);
    return Reads.await(call -> cell.router.mayWaitLong(this) ? ask(waiting, call)
        : pause(Pace.jitter(POLL_EVERY_MS), call).thenCompose(done -> ask(brief, call)),
        clientScope, scope);
  }

  private Answer read(Request request) throws HoldfastException, InterruptedException {
    // Fail on a TLS error only before the first report. Later, a certificate rotation may cause it.
    request.failsOnTls = !hasReported;
    return Reads.await(call -> ask(request, call), clientScope, scope);
  }

  private CompletableFuture<Answer> ask(Request request, Scope call) {
    Future<?> warning = Loop.after(Cell.OPEN_WITHIN_MS,
        () -> cell.log.unanswered(name, Cell.OPEN_WITHIN_MS, cell.router.describeOutage()));
    call.onEnd(() -> warning.cancel(false));
    return cell.askOwn(request, call);
  }

  private void recover(HoldfastException error) throws HoldfastException, InterruptedException {
    if (!hasCode(error, "compacted")) {
      throw error;
    }
    cursor = null;
    sleep(Pace.jitter(POLL_EVERY_MS));
  }

  private void sleep(long ms) throws HoldfastException, InterruptedException {
    if (ms > 0) {
      Reads.await(call -> pause(ms, call), clientScope, scope);
    }
  }

  /** Completes with an empty Answer after this time, or as soon as the scope ends. */
  private static CompletableFuture<Answer> pause(long ms, Scope call) {
    var over = new CompletableFuture<Answer>();
    new Scope(call).endAfter(ms, CancellationException::new)
        .onEnd(() -> over.complete(Answer.EMPTY));
    return over;
  }

  /**
   * Returns the token of an election's leader, or else 0. Other kinds of lock have no terms: the
   * token of a shared lock's first holder may decrease.
   */
  private static long termOf(Answer lock) {
    return lock.text("kind").equals("election") ? Leader.of(lock).map(Leader::token).orElse(0L) : 0;
  }
}
