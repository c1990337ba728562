package holdfast;

import java.util.regex.Pattern;

/** Prepares text from nodes and proxies for error messages. */
final class Messages {
  // Nodes before 0.8.0 give this advice, although this client has no flags and reads no such file.
  private static final String LOCKCTL_ADVICE = "(--cacert, --cert and --key, or client.toml)";
  private static final String TLS_ADVICE = "(set HOLDFAST_CACERT, HOLDFAST_CERT and HOLDFAST_KEY)";
  // This advice is meant for direct users of the HTTP API. This client chooses seq itself.
  private static final Pattern SEQ_ADVICE =
      Pattern.compile("; resending seq \\d+ returns this same response[^;]*$");
  // Control characters, line and paragraph separators, and bidirectional controls.
  private static final Pattern UNPRINTABLE =
      Pattern.compile("[\\p{Cc}\\x{61c}\\x{200e}\\x{200f}\\x{2028}-\\x{202e}\\x{2066}-\\x{2069}]");

  private Messages() {}

  /** Adapts a node's error message to the users of this client. */
  static String ofNode(String text) {
    return printable(SEQ_ADVICE.matcher(text).replaceFirst("").replace(LOCKCTL_ADVICE, TLS_ADVICE));
  }

  /**
   * Escapes the characters that could break a line or control a terminal. It leaves backslashes
   * alone, so that text which a node has already escaped doesn't change.
   */
  static String printable(String text) {
    return UNPRINTABLE.matcher(text).replaceAll(found -> "\\\\" + escape(found.group().charAt(0)));
  }

  private static String escape(char character) {
    return switch (character) {
      case '\n' -> "n";
      case '\r' -> "r";
      case '\t' -> "t";
      default -> String.format(character < 0x80 ? "x%02x" : "u%04x", (int) character);
    };
  }
}
