import holdfast.Client;
import holdfast.Grant;
import holdfast.HoldfastException;
import holdfast.LockOptions;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.Scanner;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.logging.Logger;

/** One call of lead(). leaders.py describes the commands and the events. */
final class Leading {
  private static final BlockingQueue<String> COMMANDS = new LinkedBlockingQueue<>();
  private static final Logger LOGGER = Logger.getLogger("holdfast");

  private static void work(Client client, String name, Grant grant) throws Exception {
    System.out.println(grant.shouldStop() ? "shouldStop() is true" : "working " + grant.token());
    switch (nextCommand(grant)) {
      case "fail" -> throw new IOException("planted failure");
      case "forge" -> throw new IOException("wrapped", new IOException("a\nFORGED\r\033[2J"));
      case "panic" -> throw new AssertionError("planted panic");
      case "cancel" -> throw new IllegalStateException(new InterruptedException());
      case "resign" -> grant.close();
      case "close-inside" -> client.close();
      case "put" -> put(client, name);
      case "stall" -> client.tryLock(name + "/free", Duration.ofMillis(1));
      case "wait" -> client.lockAsync(name + "/held", LockOptions.defaults())
          .orTimeout(200, TimeUnit.MILLISECONDS).join();
      case "expire" -> new CompletableFuture<Void>().get(1, TimeUnit.MILLISECONDS);
      default -> { }
    }
  }

  private static void put(Client client, String key) throws InterruptedException {
    try {
      client.keys().put(key, "");
    } catch (HoldfastException error) {
      throw new UncheckedIOException("wrapped", error);
    }
  }

  private static String nextCommand(Grant grant) {
    boolean wasTold = false;
    while (true) {
      try {
        String command = COMMANDS.take();
        if (!command.equals("block")) {
          return command;
        }
        grant.lost().thenRun(() -> new CompletableFuture<Void>().join());
        System.out.println("blocking");
      } catch (InterruptedException told) {
        if (!wasTold) {
          System.out.println(grant.shouldStop() ? "told" : "shouldStop() is false");
        }
        wasTold = true;
      }
    }
  }

  private static String outcome(Client client, String[] args) {
    var options = LockOptions.defaults().withTtl(Duration.ofSeconds(Long.parseLong(args[2])));
    try {
      client.lead(args[0], args[1], options, grant -> work(client, args[0], grant));
      return "returned";
    } catch (InterruptedException shutdown) {
      return "cancelled";
    } catch (HoldfastException error) {
      return error.code;
    } catch (ExecutionException failed) {
      Throwable cause = failed.getCause();
      return cause instanceof Error ? "panicked" : "failed " + cause.getMessage();
    } finally {
      System.err.println("lead is over");
    }
  }

  /** Takes the election's name, the value, and the TTL in seconds. */
  public static void main(String[] args) {
    // The JDK removes its log handlers at SIGTERM, but not this filter.
    LOGGER.setFilter(line -> {
      System.err.println(line.getMessage());
      if (System.getenv("LOGGER_HANGS") != null) {
        new CompletableFuture<Void>().join();
      }
      return false;
    });
    var client = Client.connect();
    var caller = new Thread(() -> System.out.println(outcome(client, args)));
    Runtime.getRuntime().addShutdownHook(new Thread(() -> {
      caller.interrupt();
      System.err.println("got SIGTERM");
      new CompletableFuture<Void>().join();
    }));
    System.out.println("ready");
    caller.start();
    for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
      String line = lines.nextLine();
      if (line.equals("close")) {
        new Thread(client::close).start();
      } else {
        COMMANDS.add(line);
      }
    }
    Runtime.getRuntime().halt(0);
  }
}
