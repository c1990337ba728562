package holdfast;

import java.io.IOException;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.nio.channels.SocketChannel;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.Executor;

/**
 * Runs the I/O thread for as long as any client has a socket. Callers' threads must not use it,
 * because waking a selector takes a lock.
 */
final class Poller implements Executor {
  private static Poller current; // accessed only on the loop, like `users`

  private final Selector selector = Selector.open();
  private final Queue<Runnable> tasks = new ConcurrentLinkedQueue<>();
  private int users;
  private boolean isStopped;

  private Poller() throws IOException {
    Loop.IO.execute(this::run);
  }

  /** Returns the shared poller, and starts it if necessary. Each call needs one release(). */
  static Poller acquire() throws IOException {
    if (current == null) {
      current = new Poller();
    }
    current.users++;
    return current;
  }

  void release() {
    if (--users == 0) {
      current = null;
      execute(() -> isStopped = true);
    }
  }

  @Override
  public void execute(Runnable task) {
    tasks.add(task);
    selector.wakeup();
  }

  /** The action runs whenever the channel is ready for an operation of the key's interest set. */
  SelectionKey register(SocketChannel channel, Runnable onReady) throws IOException {
    return channel.register(selector, SelectionKey.OP_CONNECT, onReady);
  }

  private void run() {
    while (selector.isOpen()) {
      try {
        runOnce();
      } catch (IOException | OutOfMemoryError shortage) {
        // The shortage may pass, and all leases depend on this thread.
      }
    }
  }

  private void runOnce() throws IOException {
    Thread.interrupted(); // an interrupted thread couldn't wait
    selector.select(key -> ((Runnable) key.attachment()).run());
    // Later tasks have woken the next select(), so a busy loop can't keep this thread from reading.
    for (int left = tasks.size(); left > 0; left--) {
      tasks.remove().run();
    }
    if (isStopped) {
      selector.close();
    }
  }
}
