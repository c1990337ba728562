package holdfast;

import java.nio.charset.StandardCharsets;

/**
 * Checks the cell's limits on keys before a request is sent. A node rejects an oversized request
 * for its size alone, so its error would name another limit. A transaction within these limits fits
 * into a request.
 */
final class KeyLimits {
  private static final int MAX_NAME_BYTES = 512;
  private static final int MAX_VALUE_BYTES = 64 * 1024;
  private static final int MAX_TXN_OPERATIONS = 128;
  private static final int MAX_TXN_BYTES = 512 * 1024;

  private KeyLimits() {}

  /** Returns the name's size in bytes. The cell checks its syntax. */
  static int checkName(String name) throws HoldfastException {
    int bytes = utf8("name", name).length;
    if (bytes > MAX_NAME_BYTES) {
      throw new HoldfastException("invalidArgument",
          "the name has " + bytes + " bytes; at most " + MAX_NAME_BYTES + " are allowed", null);
    }
    return bytes;
  }

  static void checkValue(byte[] value) throws HoldfastException {
    if (value.length > MAX_VALUE_BYTES) {
      throw exhausted("a value of " + value.length + " bytes is too long; at most "
          + MAX_VALUE_BYTES + " bytes (" + MAX_VALUE_BYTES / 1024 + " KiB) are allowed");
    }
  }

  static void checkOperations(int count) throws HoldfastException {
    if (count > MAX_TXN_OPERATIONS) {
      throw exhausted("a transaction has " + count + " compares and operations"
          + " (the limit txnOperations is " + MAX_TXN_OPERATIONS + ")");
    }
  }

  static void checkTxnBytes(int bytes) throws HoldfastException {
    if (bytes > MAX_TXN_BYTES) {
      throw exhausted("a transaction's keys and values have " + bytes + " bytes"
          + " (the limit txnBytes is " + MAX_TXN_BYTES + ")");
    }
  }

  /** Rejects an unpaired surrogate, which String.getBytes() would replace with a question mark. */
  static byte[] utf8(String what, String text) throws HoldfastException {
    if (!StandardCharsets.UTF_8.newEncoder().canEncode(text)) {
      throw new HoldfastException("invalidArgument", "the " + what + " must be valid Unicode",
          null);
    }
    return text.getBytes(StandardCharsets.UTF_8);
  }

  private static HoldfastException exhausted(String message) {
    return new HoldfastException("resourceExhausted", message, null);
  }
}
