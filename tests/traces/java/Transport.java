package holdfast;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.ConnectException;
import java.net.http.HttpRequest;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.Flow;
import java.util.function.IntPredicate;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLHandshakeException;

/** Replaces the package's HTTP client. It reports each request, and the trace responds. */
final class Transport {
  record Response(int status, String cell, String leader, String body) {}

  private record Call(CompletableFuture<Response> response, IntPredicate closesAfter) {}

  private static final List<Call> CALLS = new ArrayList<>(); // by ID

  private final List<String> idle = new ArrayList<>(); // the address of each idle connection

  Transport(SSLContext context, String name, Executor executor) {}

  static boolean lacksDescriptors(Throwable error) {
    return error != null
        && (error instanceof UncheckedIOException || lacksDescriptors(error.getCause()));
  }

  static void respond(int id, Response response) {
    Call call = CALLS.get(id);
    if (call.closesAfter.test(response.status)) {
      Player.report("hang up", Map.of("id", id));
      call.response.complete(new Response(response.status, response.cell, response.leader, ""));
    } else {
      call.response.complete(response);
    }
  }

  static void fail(int id, String error) {
    CALLS.get(id).response.completeExceptionally(Map.of(
        "reset", new IOException("connection reset"),
        "refused", new ConnectException(),
        "descriptors", new UncheckedIOException(new IOException("Too many open files")),
        "tls", new SSLHandshakeException("Received fatal alert: bad_certificate")).get(error));
  }

  CompletableFuture<Response> send(
      HttpRequest message, boolean isLongWait, IntPredicate closesAfter, Scope scope) {
    int id = CALLS.size();
    String host = message.uri().getHost();
    String authority = message.uri().getAuthority();
    var response = new CompletableFuture<Response>();
    CALLS.add(new Call(response, closesAfter));
    idle.remove(authority);
    Player.report("send", Map.of("id", id, "host", host, "method", message.method(),
        "path", message.uri().getPath(), "body", bodyOf(message)));
    scope.onEnd(() -> {
      if (!response.isDone()) {
        Player.report("hang up", Map.of("id", id));
      } else if (!response.isCompletedExceptionally()) {
        idle.add(authority);
      }
    });
    return response;
  }

  boolean isOutdated(SSLContext current) {
    return false;
  }

  boolean mayHaveIdleConnections() {
    return !idle.isEmpty();
  }

  boolean mayHaveIdleConnection(String authority) {
    return idle.contains(authority);
  }

  void retire() {
    Player.report("close idle", Map.of());
  }

  private static String bodyOf(HttpRequest message) {
    var text = new StringBuilder();
    message.bodyPublisher().orElseThrow().subscribe(new Flow.Subscriber<ByteBuffer>() {
      @Override
      public void onSubscribe(Flow.Subscription body) {
        body.request(Long.MAX_VALUE);
      }

      @Override
      public void onNext(ByteBuffer part) {
        text.append(StandardCharsets.UTF_8.decode(part));
      }

      @Override
      public void onError(Throwable error) {}

      @Override
      public void onComplete() {}
    });
    return text.toString();
  }
}
