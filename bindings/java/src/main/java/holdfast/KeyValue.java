package holdfast;

import java.nio.charset.StandardCharsets;
import java.util.Arrays;

/** A key at one moment. It is immutable. Two are equal if their key, value and revision are. */
public final class KeyValue {
  private final String key;
  private final byte[] value;
  private final long revision;

  KeyValue(String key, byte[] value, long revision) {
    this.key = key;
    this.value = value;
    this.revision = revision;
  }

  /** The key's name. */
  public String key() {
    return key;
  }

  /** The value, decoded as UTF-8. Invalid bytes become U+FFFD. */
  public String value() {
    return new String(value, StandardCharsets.UTF_8);
  }

  /** A copy of the value's exact bytes. */
  public byte[] valueBytes() {
    return value.clone();
  }

  /**
   * Identifies the key's last change, for {@link Txn#ifRevision}. It is never 0 or reused.
   */
  public long revision() {
    return revision;
  }

  int size() {
    return key.length() + value.length;
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof KeyValue that && revision == that.revision && key.equals(that.key)
        && Arrays.equals(value, that.value);
  }

  @Override
  public int hashCode() {
    return 31 * Long.hashCode(revision) + key.hashCode();
  }

  @Override
  public String toString() {
    return "KeyValue[key=" + key + ", value=" + value() + ", revision=" + revision + "]";
  }
}
