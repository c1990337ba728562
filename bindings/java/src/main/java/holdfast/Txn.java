package holdfast;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;

/**
 * Changes that {@link Keys#commit} applies together, or not at all. Each method modifies this
 * transaction and returns it, so it is not thread-safe. A commit takes a copy, which later
 * modifications don't affect.
 */
public final class Txn {
  record Condition(String key, long revision) {}

  final List<Condition> conditions = new ArrayList<>();
  final Map<String, Object> puts = new LinkedHashMap<>(); // each value is a String or a byte[]
  final Map<String, Object> publishes = new LinkedHashMap<>();
  final List<String> deletes = new ArrayList<>();

  /** Creates an empty transaction. */
  public Txn() {}

  /**
   * Requires that the key has this {@link KeyValue#revision}, or that it is missing if the revision
   * is 0. A condition never replaces an earlier one, so use a new transaction after a conflict.
   */
  public Txn ifRevision(String key, long revision) {
    conditions.add(new Condition(Objects.requireNonNull(key, "key"), revision));
    return this;
  }

  /** Sets the key to the value's UTF-8 encoding. This replaces an earlier put of the key. */
  public Txn put(String key, String value) {
    return set(puts, key, Objects.requireNonNull(value, "value"));
  }

  /** Sets the key to a copy of the bytes. This replaces an earlier put of the key. */
  public Txn put(String key, byte[] value) {
    return set(puts, key, Objects.requireNonNull(value, "value").clone());
  }

  /**
   * Sets a key that ends with the grant, as {@link Grant#publish(String, String)} does. Only {@link
   * Grant#keys} can commit the transaction, and the cell rejects it if it also puts the key.
   */
  public Txn publish(String key, String value) {
    return set(publishes, key, Objects.requireNonNull(value, "value"));
  }

  /**
   * Like {@link #publish(String, String)}, for a copy of the bytes.
   */
  public Txn publish(String key, byte[] value) {
    return set(publishes, key, Objects.requireNonNull(value, "value").clone());
  }

  /** Deletes the key, if it exists. The cell rejects a transaction that also sets the key. */
  public Txn delete(String key) {
    deletes.add(Objects.requireNonNull(key, "key"));
    return this;
  }

  private Txn set(Map<String, Object> values, String key, Object value) {
    values.put(Objects.requireNonNull(key, "key"), value);
    return this;
  }
}
