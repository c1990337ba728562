package holdfast;

import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Base64;
import java.util.Optional;

/** The leader of an election. Two are equal if they have the same token, value and owner. */
public final class Leader {
  private final byte[] value;
  private final LockInfo.Holder holder;

  private Leader(byte[] value, LockInfo.Holder holder) {
    this.value = value;
    this.holder = holder;
  }

  static Optional<Leader> of(Answer lock) {
    if (!lock.text("kind").equals("election")) {
      return Optional.empty();
    }
    String encoded = lock.text("valueBase64");
    byte[] value = encoded.isEmpty()
        ? lock.text("value").getBytes(StandardCharsets.UTF_8) : Base64.getDecoder().decode(encoded);
    return LockInfo.of(lock).holders().stream().findFirst().map(first -> new Leader(value, first));
  }

  /** The value that the leader has published, decoded as UTF-8. Invalid bytes become U+FFFD. */
  public String value() {
    return new String(value, StandardCharsets.UTF_8);
  }

  /** A copy of the value's exact bytes. Other clients can publish values that are not UTF-8. */
  public byte[] valueBytes() {
    return value.clone();
  }

  /** The leader's fencing token, which identifies the term, and is greater in each new term. */
  public long token() {
    return holder.token();
  }

  /** The leader's process. */
  public LockInfo.Owner owner() {
    return holder.owner();
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof Leader that && token() == that.token()
        && Arrays.equals(value, that.value) && owner().equals(that.owner());
  }

  @Override
  public int hashCode() {
    return 31 * Long.hashCode(token()) + Arrays.hashCode(value);
  }

  @Override
  public String toString() {
    return "Leader[value=" + value() + ", token=" + token() + ", owner=" + owner() + "]";
  }
}
