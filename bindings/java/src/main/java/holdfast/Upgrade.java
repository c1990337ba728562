package holdfast;

import java.io.IOException;
import java.net.ProtocolException;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.concurrent.ThreadLocalRandom;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The HTTP request and response that turn a connection into a WebSocket. */
final class Upgrade {
  private static final int MAX_RESPONSE_BYTES = 64 << 10;
  private static final Pattern STATUS_LINE = Pattern.compile("HTTP/1\\.[01] (\\d{3})\\b");

  /** An HTTP server responded, but didn't open a stream. The cell is its Holdfast-Cell, or "". */
  static final class Rejected extends IOException {
    private static final long serialVersionUID = 1;

    final int status;
    final String cell;
    final String body;

    Rejected(int status, String cell, String body) {
      super("HTTP " + status);
      this.status = status;
      this.cell = cell;
      this.body = body;
    }
  }

  private Upgrade() {}

  static byte[] request(Endpoint endpoint) {
    var key = new byte[16];
    ThreadLocalRandom.current().nextBytes(key);
    return String.join("\r\n",
        "GET " + endpoint.path() + "/v1/stream HTTP/1.1",
        "Host: " + endpoint.authority(),
        "User-Agent: holdfast-java",
        "Connection: Upgrade",
        "Upgrade: websocket",
        "Sec-WebSocket-Version: 13",
        "Sec-WebSocket-Key: " + Base64.getEncoder().encodeToString(key),
        "\r\n").getBytes(StandardCharsets.UTF_8);
  }

  /**
   * Consumes a successful response, or returns false if more of it must arrive. The node's first
   * message proves that it is not an ordinary HTTP server, so Sec-WebSocket-Accept is ignored.
   */
  static boolean readResponse(ByteBuffer in, boolean isAtEnd) throws IOException {
    String text = StandardCharsets.ISO_8859_1.decode(in.duplicate()).toString();
    Matcher statusLine = STATUS_LINE.matcher(text);
    if (!statusLine.lookingAt() && !statusLine.hitEnd()) {
      throw new ProtocolException("the response is not HTTP");
    }
    int headEnd = text.indexOf("\r\n\r\n");
    if (headEnd < 0 && text.length() > MAX_RESPONSE_BYTES) {
      throw new ProtocolException("the response's headers are too long");
    } else if (headEnd < 0) {
      return false;
    }
    int status = Integer.parseInt(statusLine.group(1));
    if (status == 101) {
      in.position(in.position() + headEnd + 4);
      return true;
    }
    String head = text.substring(0, headEnd);
    String body = text.substring(headEnd + 4);
    boolean isChunked = !header(head, "Transfer-Encoding", "chunked").isEmpty();
    String length = header(head, "Content-Length", "\\d{1,9}");
    boolean isComplete = isChunked ? ("\r\n" + body).endsWith("\r\n0\r\n\r\n")
        : !length.isEmpty() && body.length() >= Integer.parseInt(length);
    if (!isComplete && !isAtEnd && text.length() <= MAX_RESPONSE_BYTES) {
      return false;
    }
    // A node's error has no line break, so removing the lines with the chunks' sizes restores it.
    body = isChunked ? body.replaceAll("(^|\r\n)\\p{XDigit}+\r\n", "") : body;
    throw new Rejected(status, header(head, "Holdfast-Cell", "[0-9a-f]{16}"),
        new String(body.getBytes(StandardCharsets.ISO_8859_1), StandardCharsets.UTF_8));
  }

  /** Returns the header's value if it matches the pattern, or else "". */
  private static String header(String head, String name, String pattern) {
    Matcher found = Pattern.compile("(?m)^(?i:" + name + "): *(" + pattern + ") *$").matcher(head);
    return found.find() ? found.group(1) : "";
  }
}
