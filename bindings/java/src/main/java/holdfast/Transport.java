package holdfast;

import java.io.UncheckedIOException;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandler;
import java.net.http.HttpResponse.BodyHandlers;
import java.net.http.HttpResponse.BodySubscribers;
import java.security.NoSuchAlgorithmException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import javax.net.ssl.SNIHostName;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLParameters;

/**
 * One HTTP client of the JDK, used without the common pool, which the program may keep busy.
 *
 * <p>The future of sendAsync() completes in that pool, whatever executor the client has. So the
 * response comes from the body handler, and a failure from a thread that calls send(). Long waits
 * and large bursts can't have a thread each, nor can requests at the thread limit, so their
 * failures do pass the common pool. Until then such a failure looks like silence, which the caller
 * handles anyway.
 */
final class Transport {
  private static final int MAX_THREADS = 16;
  private static final Predicate<String> IS_CELL_ID =
      Pattern.compile("[0-9a-f]{16}").asMatchPredicate();

  static {
    // Since JDK 26, an HttpClient reads its responses on a virtual thread, which the program's own
    // can starve. The JDK reads this property once, when the first client is built.
    if (Runtime.version().feature() >= 26) {
      System.getProperties()
          .putIfAbsent("jdk.internal.httpclient.tcp.selector.useVirtualThreads", "never");
    }
  }

  /**
   * The cell is empty unless the response has a valid Holdfast-Cell header. The leader is the
   * value of Holdfast-Leader, or empty.
   */
  record Response(int status, String cell, String leader, String body) {}

  private final SSLContext context;
  private final NamedContext named; // or null
  private final HttpClient http;
  private final Thread selector;
  private final Map<String, Integer> idle = new HashMap<>(); // by address; some may be closed
  private int underWay;
  private int threads;
  private boolean isRetired;

  /** Checks certificates against the name, or against the address if the name is empty. */
  Transport(SSLContext context, String name, Executor executor) {
    this.context = context;
    var builder = HttpClient.newBuilder()
        .version(HttpClient.Version.HTTP_1_1).proxy(HttpClient.Builder.NO_PROXY).executor(executor);
    named = name.isEmpty() ? null : new NamedContext(orDefault(context), name);
    if (named != null) {
      var parameters = new SSLParameters();
      parameters.setServerNames(List.of(new SNIHostName(name)));
      builder.sslParameters(parameters).sslContext(named.asContext());
    } else if (context != null) {
      builder.sslContext(context);
    }
    if (!Threads.canStart()) { // build() would fail too, but leak its selector's descriptors
      throw new OutOfMemoryError("unable to start the thread of a new HTTP client");
    }
    http = builder.build();
    selector = http instanceof AutoCloseable ? null : selectorOf(http);
  }

  /** The JDK throws these two if it can't open a socket or a selector. Its words are translated. */
  static boolean lacksDescriptors(Throwable error) {
    return error != null && (error instanceof InternalError || error instanceof UncheckedIOException
        || lacksDescriptors(error.getCause()));
  }

  /** The end of the scope hangs up. The future completes on any thread. */
  CompletableFuture<Response> send(HttpRequest message, boolean isLongWait, Scope scope) {
    var response = new CompletableFuture<Response>();
    boolean hasThread = !isLongWait && threads < MAX_THREADS;
    final Future<?> call =
        hasThread ? onThread(message, response, scope) : noThread(message, response);
    String address = message.uri().getAuthority();
    idle.computeIfPresent(address, (key, count) -> count > 1 ? count - 1 : null);
    underWay++;
    threads += hasThread ? 1 : 0;
    scope.onEnd(() -> {
      if (!response.isDone()) {
        call.cancel(true);
      } else if (!response.isCompletedExceptionally()) {
        idle.merge(address, 1, Integer::sum);
      }
      underWay--;
      threads -= hasThread ? 1 : 0;
      closeIfDone();
    });
    return response;
  }

  /** A connection keeps the certificates that it began with, on both sides. */
  boolean isOutdated(SSLContext current) {
    return context != current || named != null && named.refusal() != null;
  }

  boolean mayHaveIdleConnections() {
    return !idle.isEmpty();
  }

  /** Closes the client once its requests have ended. The JDK can't close single connections. */
  void retire() {
    isRetired = true;
    closeIfDone();
  }

  private Future<?> onThread(
      HttpRequest message, CompletableFuture<Response> response, Scope scope) {
    var call = new FutureTask<Void>(() -> {
      try {
        http.send(message, handlerFor(response));
      } catch (Exception | InternalError error) {
        response.completeExceptionally(error);
      }
    }, null);
    // Not from the loop: on a busy machine, starting many threads would delay the renewer.
    http.executor().orElseThrow().execute(() -> {
      if (!Threads.tryRun(call) && !call.isCancelled()) {
        Future<?> fallback = noThread(message, response);
        Loop.MAIN.execute(() -> scope.onEnd(() -> {
          if (!response.isDone()) {
            fallback.cancel(true);
          }
        }));
      }
    });
    return call;
  }

  private Future<?> noThread(HttpRequest message, CompletableFuture<Response> response) {
    var call = http.sendAsync(message, handlerFor(response));
    call.handle((got, error) -> error != null && response.completeExceptionally(error));
    return call;
  }

  private BodyHandler<?> handlerFor(CompletableFuture<Response> response) {
    return head -> {
      if (named != null && named.refusal() != null) {
        response.completeExceptionally(named.refusal());
      }
      var body = BodyHandlers.ofString().apply(head);
      String cell = head.headers().firstValue("Holdfast-Cell").filter(IS_CELL_ID).orElse("");
      String leader = head.headers().firstValue("Holdfast-Leader").orElse("");
      // This precedes the future of sendAsync(), which fails if it can't start a thread.
      return BodySubscribers.mapping(body,
          text -> response.complete(new Response(head.statusCode(), cell, leader, text)));
    };
  }

  private void closeIfDone() {
    if (!isRetired || underWay > 0) {
      return;
    }
    if (http instanceof AutoCloseable closeable) {
      Loop.BLOCKING.execute(() -> {
        try {
          Thread.currentThread().interrupt(); // then close() doesn't wait for cancelled requests
          closeable.close();
        } catch (Exception error) {
          // The collector ends it then.
        }
      });
    } else if (selector != null) {
      selector.interrupt();
    }
  }

  /**
   * Before Java 21 a client has no close(), but an interrupt of its thread does the same. If that
   * thread isn't found, the client keeps its descriptors until it is collected.
   */
  private static Thread selectorOf(HttpClient http) {
    String name = http.toString().replaceFirst(".*\\((\\d+)\\)$", "HttpClient-$1-SelectorManager");
    var all = new Thread[2 * Thread.activeCount()];
    for (int i = Thread.enumerate(all) - 1; i >= 0; i--) {
      if (all[i].getName().equals(name)) {
        return all[i];
      }
    }
    return null;
  }

  private static SSLContext orDefault(SSLContext context) {
    try {
      return context == null ? SSLContext.getDefault() : context;
    } catch (NoSuchAlgorithmException error) {
      throw new IllegalArgumentException("the JVM's TLS settings can't be used", error);
    }
  }
}
