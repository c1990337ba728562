package holdfast;

import java.io.IOException;
import java.nio.ByteBuffer;

/** A queue of bytes that grows on demand, and shrinks after a large message. */
final class ByteQueue {
  private static final int KEPT_BYTES = 128 << 10;

  interface Source<T> {
    T fill(ByteBuffer space) throws IOException;
  }

  private ByteBuffer bytes = ByteBuffer.allocate(0);

  /** Returns the queued bytes. Reading them from the result removes them. */
  ByteBuffer front() {
    return bytes;
  }

  int size() {
    return bytes.remaining();
  }

  /** Lets the source append up to `most` bytes, and returns its result. */
  <T> T append(int most, Source<T> source) throws IOException {
    if (size() + most > bytes.capacity() || size() == 0 && bytes.capacity() > KEPT_BYTES) {
      bytes = ByteBuffer.allocate(2 * size() + most).put(bytes).flip();
    } else if (bytes.limit() + most > bytes.capacity()) {
      bytes.compact().flip();
    }
    ByteBuffer space = ByteBuffer.wrap(bytes.array(), bytes.limit(), most);
    T result = source.fill(space);
    bytes.limit(space.position());
    return result;
  }

  void append(byte[] more) throws IOException {
    append(more.length, space -> space.put(more));
  }
}
