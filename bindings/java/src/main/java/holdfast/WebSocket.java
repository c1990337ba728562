package holdfast;

import java.io.EOFException;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.StandardSocketOptions;
import java.net.UnknownHostException;
import java.nio.channels.SelectionKey;
import java.nio.channels.SocketChannel;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedDeque;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicBoolean;
import javax.net.ssl.SSLContext;

/**
 * One connection to a node. The loop calls its methods and receives its events, and the I/O thread
 * does the work. The JDK's WebSocket won't do: it opens only through the common pool, which may be
 * busy or need a new thread.
 */
final class WebSocket {
  private static final int READ_BYTES = 32 << 10; // for each connection in turn
  private static final Deque<Runnable> HANDSHAKE_STEPS = new ConcurrentLinkedDeque<>();

  /** Receives events on the loop, never within a call of this class, and never after close(). */
  interface Listener {
    /** The TCP connection is established. */
    void onConnected();

    /** Bytes have arrived after the upgrade. They have completed these messages, if any. */
    void onInput(List<String> messages);

    void onFailure(Throwable error);
  }

  /** The time spent waiting for the peer: earlierMs, plus the time from sinceMs until now. */
  private record Wait(long earlierMs, long sinceMs) {}

  private interface Step {
    void run() throws IOException;
  }

  private final Listener listener;
  private final Queue<String> outbox = new ConcurrentLinkedQueue<>();
  private final AtomicBoolean isFlushQueued = new AtomicBoolean();
  private volatile Wait wait = new Wait(0, Pace.NEVER);
  private Poller poller; // null if it couldn't start
  private boolean isClosed;

  // These belong to the I/O thread, which lends `tls` and its queues to a handshake's thread.
  private final ByteQueue input = new ByteQueue();
  private final ByteQueue output = new ByteQueue();
  private final Frames frames = new Frames(input, output);
  private final Tls tls; // null for plaintext
  private SocketChannel channel;
  private SelectionKey key;
  private boolean isUpgraded;
  private boolean hasReceived; // a message

  /** Starts to connect. The context is null for plaintext. */
  WebSocket(Endpoint.Target target, SSLContext context, Listener listener) {
    this.listener = listener;
    tls = context == null ? null : new Tls(context, target.endpoint(), input, output);
    try {
      poller = Poller.acquire();
      poller.execute(() -> guard(() -> connect(target)));
    } catch (IOException noDescriptor) {
      reportFailure(noDescriptor);
    }
  }

  /**
   * Queues a message, and never waits for the socket. All messages that are queued before the I/O
   * thread gets to them share one write. Don't call this before a message has arrived.
   */
  void send(String message) {
    outbox.add(message);
    if (!isClosed && isFlushQueued.compareAndSet(false, true)) {
      poller.execute(() -> guard(this::flush));
    }
  }

  void close() {
    if (!isClosed && poller != null) {
      poller.execute(this::closeChannel);
      poller.release();
    }
    isClosed = true;
  }

  /**
   * Returns how long it has waited for its peer before the first message. The rest of that time was
   * spent in this process.
   */
  long waitedMs() {
    Wait seen = wait;
    return seen.earlierMs + Math.max(Clock.nowMs() - seen.sinceMs, 0);
  }

  private void setWaiting(boolean isWaiting) {
    if (!hasReceived) {
      wait = new Wait(waitedMs(), isWaiting ? Clock.nowMs() : Pace.NEVER);
    }
  }

  private void connect(Endpoint.Target target) throws IOException {
    if (target.address().isEmpty()) {
      throw new UnknownHostException("can't resolve " + target.endpoint().tlsHost());
    }
    output.append(Upgrade.request(target.endpoint()));
    channel = SocketChannel.open();
    channel.configureBlocking(false);
    channel.setOption(StandardSocketOptions.TCP_NODELAY, true);
    key = poller.register(channel, () -> guard(this::onReady));
    // The address is a literal, so this needs no DNS lookup.
    channel.connect(new InetSocketAddress(target.address(), target.endpoint().port()));
    finishConnect();
  }

  private void onReady() throws IOException {
    setWaiting(false);
    if (channel.isConnected()) {
      read();
    } else {
      finishConnect();
    }
  }

  private void finishConnect() throws IOException {
    if (channel.finishConnect()) {
      report(listener::onConnected);
      process(0);
    } else {
      setWaiting(true);
    }
  }

  private void read() throws IOException {
    process((tls == null ? input : tls.received).append(READ_BYTES, channel::read));
  }

  /** Takes the result of a read, which is negative at the end of the input. */
  private void process(int count) throws IOException {
    if (tls == null || tls.isEstablished()) {
      deliver(count);
      return;
    }
    // On a cold JVM with little CPU, a handshake takes seconds, and renewals can't wait for that.
    key.interestOps(0);
    Runnable step = () -> guard(() -> {
      if (channel.isOpen()) {
        tls.advance();
        poller.execute(() -> guard(() -> deliver(count)));
      }
    });
    // Handshakes that have begun go first. If this process is the bottleneck, its surplus dials
    // are then cancelled before they have cost anything.
    if (count == 0) {
      HANDSHAKE_STEPS.addLast(step);
    } else {
      HANDSHAKE_STEPS.addFirst(step);
    }
    Loop.HANDSHAKES.execute(() -> HANDSHAKE_STEPS.removeFirst().run());
  }

  private void deliver(int count) throws IOException {
    advanceTls();
    boolean isAtEnd = count < 0 || tls != null && tls.isClosedByPeer();
    isUpgraded = isUpgraded || Upgrade.readResponse(input.front(), isAtEnd);
    if (isUpgraded && count > 0) {
      var messages = new ArrayList<String>();
      try {
        frames.read(messages);
        hasReceived |= !messages.isEmpty();
      } finally { // a close frame may follow the last responses
        report(() -> listener.onInput(messages));
      }
    }
    if (isAtEnd) {
      throw new EOFException("the connection was closed");
    }
    write();
    setWaiting(true);
  }

  private void flush() throws IOException {
    isFlushQueued.set(false);
    for (String message = outbox.poll(); message != null; message = outbox.poll()) {
      frames.write(message);
    }
    write();
  }

  private void write() throws IOException {
    advanceTls();
    ByteQueue unsent = tls == null ? output : tls.unsent;
    if (unsent.size() > 0) {
      channel.write(unsent.front());
    }
    boolean hasMore = unsent.size() > 0 || isUpgraded && output.size() > 0;
    key.interestOps(SelectionKey.OP_READ | (hasMore ? SelectionKey.OP_WRITE : 0));
  }

  private void advanceTls() throws IOException {
    if (tls != null && tls.isEstablished()) {
      tls.advance();
    }
  }

  /** Any failure closes only this connection. The threads serve all clients. */
  private void guard(Step step) {
    try {
      step.run();
    } catch (IOException | RuntimeException | Error error) {
      closeChannel();
      reportFailure(error);
    }
  }

  private void closeChannel() {
    try {
      if (channel != null) {
        channel.close();
      }
    } catch (IOException error) {
      // The descriptor is released anyway.
    }
  }

  private void reportFailure(Throwable error) {
    report(() -> {
      close();
      listener.onFailure(error);
    });
  }

  /** Events are urgent, because the responses to renewals must not queue behind many calls. */
  private void report(Runnable event) {
    Loop.urgentlyAfter(0, () -> {
      if (!isClosed) {
        event.run();
      }
    });
  }
}
