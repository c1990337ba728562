package holdfast;

import java.io.UncheckedIOException;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandler;
import java.net.http.HttpResponse.BodyHandlers;
import java.net.http.HttpResponse.BodySubscriber;
import java.net.http.HttpResponse.BodySubscribers;
import java.nio.ByteBuffer;
import java.security.NoSuchAlgorithmException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Executor;
import java.util.concurrent.Flow;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import javax.net.ssl.SNIHostName;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLParameters;

/**
 * Wraps one JDK HttpClient, and avoids the common pool, which the application may keep busy.
 *
 * <p>The future of sendAsync() completes in that pool, whatever executor the client has. So the
 * response comes from the body handler, and a failure from a thread that calls send(). Long polls
 * and large bursts can't have a thread each, nor can requests at the thread limit, so their
 * failures do go through the common pool. If a busy pool delays such a failure, the attempt just
 * becomes overdue, and is retried anyway.
 */
final class Transport {
  private static final String NO_LEADER =
      "{\"error\":{\"code\":\"unavailable\",\"message\":\"the node found no leader\"}}";
  private static final int MAX_THREADS = 16;
  private static final Predicate<String> IS_CELL_ID =
      Pattern.compile("[0-9a-f]{16}").asMatchPredicate();

  static {
    // Since JDK 26, an HttpClient reads its responses on a virtual thread, which other virtual
    // threads can starve. The JDK reads this property once, when the first client is built.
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

  /** Cancels a response's body, which is the only way to close a single connection. */
  private static final class Cancelling implements BodySubscriber<Object> {
    @Override
    public CompletionStage<Object> getBody() {
      return CompletableFuture.completedFuture(null);
    }

    @Override
    public void onSubscribe(Flow.Subscription body) {
      body.cancel();
    }

    @Override
    public void onNext(List<ByteBuffer> bytes) {}

    @Override
    public void onError(Throwable error) {}

    @Override
    public void onComplete() {}
  }

  /** Reports the arrival of each part of a body. */
  private record Reporting(BodySubscriber<String> text, Runnable onBytes)
      implements BodySubscriber<String> {
    @Override
    public CompletionStage<String> getBody() {
      return text.getBody();
    }

    @Override
    public void onSubscribe(Flow.Subscription body) {
      text.onSubscribe(body);
    }

    @Override
    public void onNext(List<ByteBuffer> bytes) {
      onBytes.run();
      text.onNext(bytes);
    }

    @Override
    public void onError(Throwable error) {
      text.onError(error);
    }

    @Override
    public void onComplete() {
      text.onComplete();
    }
  }

  private final SSLContext context;
  private final NamedContext named; // null unless certificates are checked against a host name
  private final HttpClient http;
  private final Thread selector;
  // The number of idle connections to each address. Some of them may have been closed since.
  private final Map<String, Integer> idle = new HashMap<>();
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

  /**
   * True for the error types that the JDK throws when it can't open a socket or a selector. Their
   * messages are localized, so they can't be tested for "Too many open files".
   */
  static boolean lacksDescriptors(Throwable error) {
    return error != null && (error instanceof InternalError || error instanceof UncheckedIOException
        || lacksDescriptors(error.getCause()));
  }

  /**
   * Sends a request, which the scope's end cancels. Any thread may complete the future.
   */
  CompletableFuture<Response> send(
      HttpRequest message, boolean isLongWait, ResponseListener listener, Scope scope) {
    var response = new CompletableFuture<Response>();
    BodyHandler<?> handler = handlerFor(response, listener);
    boolean hasThread = !isLongWait && threads < MAX_THREADS;
    final Future<?> call = hasThread
        ? onThread(message, handler, response, scope) : noThread(message, handler, response);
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

  /** True if the TLS context was reloaded, or a node's certificate failed the name check. */
  boolean isOutdated(SSLContext current) {
    return context != current || named != null && named.refusal() != null;
  }

  boolean mayHaveIdleConnections() {
    return !idle.isEmpty();
  }

  boolean mayHaveIdleConnection(String authority) {
    return idle.containsKey(authority);
  }

  /** Closes the client once its requests finish. The JDK can't close idle connections. */
  void retire() {
    isRetired = true;
    closeIfDone();
  }

  private Future<?> onThread(HttpRequest message, BodyHandler<?> handler,
      CompletableFuture<Response> response, Scope scope) {
    var call = new FutureTask<Void>(() -> {
      try {
        http.send(message, handler);
      } catch (Exception | InternalError error) {
        response.completeExceptionally(error);
      }
    }, null);
    // Start the thread off the loop: on a busy machine, many starts would delay the renewer.
    http.executor().orElseThrow().execute(() -> {
      if (!Threads.tryRun(call) && !call.isCancelled()) {
        Future<?> fallback = noThread(message, handler, response);
        Loop.MAIN.execute(() -> scope.onEnd(() -> {
          if (!response.isDone()) {
            fallback.cancel(true);
          }
        }));
      }
    });
    return call;
  }

  private Future<?> noThread(
      HttpRequest message, BodyHandler<?> handler, CompletableFuture<Response> response) {
    var call = http.sendAsync(message, handler);
    call.handle((got, error) -> error != null && response.completeExceptionally(error));
    return call;
  }

  private BodyHandler<?> handlerFor(
      CompletableFuture<Response> response, ResponseListener listener) {
    return head -> {
      if (named != null && named.refusal() != null) {
        response.completeExceptionally(named.refusal());
      }
      var body = BodyHandlers.ofString().apply(head);
      String cell = head.headers().firstValue("Holdfast-Cell").filter(IS_CELL_ID).orElse("");
      String leader = head.headers().firstValue("Holdfast-Leader").orElse("");
      if (listener.test(head.statusCode())) {
        // Only a node sends its cell's ID. Its rejection must not be mistaken for a proxy's.
        String text = cell.isEmpty() ? "" : NO_LEADER;
        response.complete(new Response(head.statusCode(), cell, leader, text));
        return new Cancelling();
      }
      // Complete here, because the future of sendAsync() fails if it can't start a thread.
      return BodySubscribers.mapping(
          listener.onBytes() == null ? body : new Reporting(body, listener.onBytes()),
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
          Thread.currentThread().interrupt(); // so close() doesn't wait for cancelled requests
          closeable.close();
        } catch (Exception error) {
          // The garbage collector will close the client instead.
        }
      });
    } else if (selector != null) {
      selector.interrupt();
    }
  }

  /**
   * Finds the client's selector thread. Before Java 21 there is no close(), but interrupting that
   * thread has the same effect. If it isn't found, descriptors stay open until collection.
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
