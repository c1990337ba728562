package holdfast;

import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;

/**
 * Reads and writes the cell's keys. {@link Client#keys} and {@link Grant#keys} return it, and it is
 * thread-safe.
 *
 * <p>Reads are linearizable, need no session, and use only the client's own cell. They fail with
 * the code unavailable if it doesn't respond for 30 s. A name or value with an unpaired surrogate
 * fails with the code invalidArgument.
 */
public final class Keys {
  /** Commits the transactions of a client or of a grant. */
  interface Writer {
    Map<String, Long> commit(Txn txn) throws HoldfastException, InterruptedException;
  }

  private final Cell cell;
  private final Scope clientScope;
  private final Writer writer;

  Keys(Cell cell, Scope clientScope, Writer writer) {
    this.cell = cell;
    this.clientScope = clientScope;
    this.writer = writer;
  }

  /** Returns the key, or an empty Optional if it doesn't exist. */
  public Optional<KeyValue> get(String key) throws HoldfastException, InterruptedException {
    return KeyReads.get(this::read, Objects.requireNonNull(key, "key"));
  }

  /**
   * Returns an unmodifiable list of the keys whose names begin with the prefix, as they were at one
   * moment. They are sorted by the UTF-8 bytes of their names. It omits those that the caller may
   * not read.
   *
   * @throws HoldfastException also if no name can have the prefix, or if the caller may read none
   *     under it
   */
  public List<KeyValue> list(String prefix) throws HoldfastException, InterruptedException {
    var mirror = new Mirror(Objects.requireNonNull(prefix, "prefix"), this::read);
    while (true) {
      try {
        mirror.load();
        return mirror.keys();
      } catch (HoldfastException error) {
        if (!Mirror.isOutdated(error)) {
          throw error;
        }
        Thread.sleep(Pace.jitter(Pace.patienceMs(LockOptions.USUAL_TTL_MS)));
      }
    }
  }

  /** Returns an observer of the prefix. It sends nothing until you call its next(). */
  public KeysObserver observe(String prefix) {
    return new KeysObserver(cell, clientScope, Objects.requireNonNull(prefix, "prefix"));
  }

  /**
   * Sets the key, and returns its new revision. It fails as {@link #commit} does.
   */
  public long put(String key, String value) throws HoldfastException, InterruptedException {
    return commit(new Txn().put(key, value)).get(key);
  }

  /**
   * Like {@link #put(String, String)}, for a binary value.
   */
  public long put(String key, byte[] value) throws HoldfastException, InterruptedException {
    return commit(new Txn().put(key, value)).get(key);
  }

  /**
   * Deletes the key, if it exists. It fails as {@link #commit} does.
   */
  public void delete(String key) throws HoldfastException, InterruptedException {
    commit(new Txn().delete(key));
  }

  /**
   * Applies the transaction, and returns the new revision of each key that it sets. It retries
   * through failovers, and takes effect at most once.
   *
   * <p>After an interrupt, a {@link LockLostException}, or the code unavailable or closed, the
   * transaction may have been applied. After a conflict or an exceeded limit, nothing has changed.
   *
   * @throws LockLostException if these are a grant's keys, and the grant is lost or released
   * @throws HoldfastException with the code conflict if a condition is false, or resourceExhausted
   *     if a value or the transaction exceeds a limit
   */
  public Map<String, Long> commit(Txn txn) throws HoldfastException, InterruptedException {
    return writer.commit(Objects.requireNonNull(txn, "txn"));
  }

  private Answer read(Request request) throws HoldfastException, InterruptedException {
    request.givesUp = true;
    return Reads.await(call -> cell.within(Cell.OPEN_WITHIN_MS, call)
        .run(limited -> cell.askOwn(request, limited)), clientScope);
  }
}
