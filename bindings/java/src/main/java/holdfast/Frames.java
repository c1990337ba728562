package holdfast;

import java.io.ByteArrayOutputStream;
import java.io.EOFException;
import java.io.IOException;
import java.net.ProtocolException;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.concurrent.ThreadLocalRandom;

/** A client's side of the WebSocket framing (RFC 6455), without extensions. */
final class Frames {
  private static final int MAX_MESSAGE_BYTES = 8 << 20;
  private static final int MAX_HEADER_BYTES = 14;
  private static final int FINAL_BIT = 0x80;
  private static final int MASK_BIT = 0x80;
  // These values of the length field mean that the real length follows, in 16 or 64 bits.
  private static final int LENGTH_16 = 126;
  private static final int LENGTH_64 = 127;

  private static final int CONTINUATION = 0;
  private static final int BINARY = 2;
  private static final int CLOSE = 8;
  private static final int PING = 9;
  private static final int PONG = 10;

  private final ByteQueue input;
  private final ByteQueue output;
  private ByteArrayOutputStream fragments; // of an unfinished message, or null

  Frames(ByteQueue input, ByteQueue output) {
    this.input = input;
    this.output = output;
  }

  void write(String message) throws IOException {
    writeFrame(BINARY, message.getBytes(StandardCharsets.UTF_8));
  }

  /** Moves the complete messages from the input to the list, and answers a proxy's pings. */
  void read(List<String> messages) throws IOException {
    ByteBuffer in = input.front();
    while (in.remaining() >= 2) {
      int first = in.mark().get() & 0xff;
      long length = readLength(in);
      if (length < 0 || in.remaining() < length) {
        in.reset();
        return;
      }
      var payload = new byte[(int) length];
      in.get(payload);
      switch (first) {
        case FINAL_BIT | CLOSE -> throw new EOFException("the stream was closed");
        case FINAL_BIT | PING -> writeFrame(PONG, payload);
        case FINAL_BIT | PONG -> { }
        default -> readData(first & ~FINAL_BIT, (first & FINAL_BIT) != 0, payload, messages);
      }
    }
  }

  /** Returns -1 if the length hasn't arrived completely. */
  private long readLength(ByteBuffer in) throws ProtocolException {
    int field = in.get() & 0xff;
    if (in.remaining() < (field == LENGTH_64 ? 8 : field == LENGTH_16 ? 2 : 0)) {
      return -1;
    }
    long length = field == LENGTH_64 ? in.getLong() : field == LENGTH_16 ? in.getChar() : field;
    require((field & MASK_BIT) == 0 && length >= 0
        && length <= MAX_MESSAGE_BYTES - (fragments == null ? 0 : fragments.size()));
    return length;
  }

  private void readData(int opcode, boolean isFinal, byte[] payload, List<String> messages)
      throws ProtocolException {
    require(opcode == (fragments == null ? BINARY : CONTINUATION));
    if (isFinal && fragments == null) {
      messages.add(new String(payload, StandardCharsets.UTF_8));
      return;
    }
    fragments = fragments == null ? new ByteArrayOutputStream() : fragments;
    fragments.writeBytes(payload);
    if (isFinal) {
      messages.add(fragments.toString(StandardCharsets.UTF_8));
      fragments = null;
    }
  }

  private void writeFrame(int opcode, byte[] payload) throws IOException {
    var mask = new byte[4];
    ThreadLocalRandom.current().nextBytes(mask); // SecureRandom shares a lock with callers
    for (int i = 0; i < payload.length; i++) {
      payload[i] ^= mask[i % 4];
    }
    output.append(MAX_HEADER_BYTES + payload.length, out -> {
      out.put((byte) (FINAL_BIT | opcode));
      if (payload.length < LENGTH_16) {
        out.put((byte) (MASK_BIT | payload.length));
      } else if (payload.length <= 0xffff) {
        out.put((byte) (MASK_BIT | LENGTH_16)).putShort((short) payload.length);
      } else {
        out.put((byte) (MASK_BIT | LENGTH_64)).putLong(payload.length);
      }
      return out.put(mask).put(payload);
    });
  }

  private static void require(boolean condition) throws ProtocolException {
    if (!condition) {
      throw new ProtocolException("the stream has a malformed or oversized message");
    }
  }
}
