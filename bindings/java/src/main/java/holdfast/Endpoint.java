package holdfast;

import java.io.IOException;
import java.net.Inet6Address;
import java.net.InetAddress;
import java.net.URI;
import java.net.UnknownHostException;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.stream.Stream;
import javax.net.ssl.SNIHostName;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSession;

/** One entry of the endpoints, with its addresses and its connections. */
final class Endpoint {
  private static final int DEFAULT_PORT = 7420;
  private static final int DNS_NAME = 2; // among a certificate's alternative names
  private static final long RESOLVE_EVERY_MS = 2000;

  /** One address of an endpoint. It is empty while the name has none. */
  record Target(Endpoint endpoint, String address) {}

  /** Completes when the latest look-up has ended. */
  CompletableFuture<Void> resolved = CompletableFuture.completedFuture(null);

  private final URI uri;
  private final boolean isUrl;
  private final boolean isName;
  private final Credentials credentials;
  private List<Target> targets;
  private long resolveAtMs = Long.MIN_VALUE;
  private SSLContext context;
  private HttpClient http;

  Endpoint(String text, Credentials credentials) {
    this.credentials = credentials;
    isUrl = text.contains("://");
    String scheme = credentials.current() == null ? "http://" : "https://";
    String port = text.matches(".*:\\d+") ? "" : ":" + DEFAULT_PORT;
    uri = URI.create((isUrl ? text : scheme + text + port).replaceFirst("/$", ""));
    if (text.startsWith("unix:") || uri.getHost() == null || !uri.getScheme().matches("https?")) {
      throw new IllegalArgumentException("the endpoint \"" + text + "\" must be HOST:PORT or a URL:"
          + " Java's HTTP client takes no unix socket, and no underscore in a name");
    }
    isName = !uri.getHost().matches("\\[.*|[\\d.]+");
    targets = List.of(new Target(this, isName ? "" : uri.getHost()));
    connections(); // the first client takes long to build, and would hold up the loop
  }

  /** Never waits for DNS, because a renewal must not. It gives the last known addresses. */
  List<Target> targets() {
    if (isName && Clock.nowMs() >= resolveAtMs) {
      resolveAtMs = Long.MAX_VALUE;
      resolved = CompletableFuture.supplyAsync(this::lookUp, Loop.BLOCKING).thenAcceptAsync(all -> {
        targets = all.isEmpty() ? targets : all;
        resolveAtMs = Clock.nowMs() + RESOLVE_EVERY_MS;
      }, Loop.MAIN);
    }
    return targets;
  }

  /** Sends a request once. */
  CompletableFuture<Answer> send(String address, Request request, Scope scope) {
    if (address.isEmpty()) {
      return scope.bound(resolved).thenCompose(done -> targets.get(0).address().isEmpty()
          ? CompletableFuture.failedFuture(new UnknownHostException(uri.getHost() + " is unknown"))
          : send(targets.get(0).address(), request, scope));
    }
    if (scope.reason() != null) {
      return CompletableFuture.failedFuture(scope.reason());
    }
    // Java's client lets nobody set Host. A URL with one address keeps its name, for virtual hosts.
    String host = isUrl && targets.size() == 1 ? uri.getHost() : address;
    String origin = uri.getScheme() + "://" + host + (uri.getPort() < 0 ? "" : ":" + uri.getPort());
    var message = HttpRequest.newBuilder(URI.create(origin + uri.getRawPath() + request.path))
        .header("Content-Type", "application/json")
        .method(request.method, HttpRequest.BodyPublishers.ofString(request.body))
        .build();
    long sentMs = Clock.nowMs();
    var call = connections().sendAsync(message, HttpResponse.BodyHandlers.ofString());
    Runnable remove = scope.onEnd(() -> call.cancel(true));
    return call.handleAsync((response, error) -> {
      remove.run();
      try {
        if (error != null) {
          Throwable cause = Loop.unwrap(error);
          throw new IOException(origin + ": " + HoldfastException.describe(cause), cause);
        }
        if (isName && host.equals(address) && response.sslSession().isPresent()) {
          checkName(response.sslSession().get());
        }
        return Answer.read(request.method, response.statusCode(), response.body(), sentMs);
      } catch (IOException failure) {
        throw new CompletionException(failure);
      }
    }, Loop.MAIN);
  }

  /** Before Java 21 an HTTP client can't be closed, and ends when it is collected. */
  void close() {
    if (http instanceof AutoCloseable closeable) {
      Loop.BLOCKING.execute(() -> {
        try {
          closeable.close(); // it waits for the tries that are under way
        } catch (Exception error) {
          // The collector ends it then.
        }
      });
    }
    http = null;
  }

  /** The JDK is also content with a certificate for the dialled address, which DNS has chosen. */
  private void checkName(SSLSession session) throws IOException {
    String name = uri.getHost().replaceFirst("\\.$", "");
    String wildcard = name.replaceFirst("^[^.]*", "*");
    try {
      var names = ((X509Certificate) session.getPeerCertificates()[0]).getSubjectAlternativeNames();
      if (names == null || names.stream().filter(each -> each.get(0).equals(DNS_NAME))
          .map(each -> each.get(1).toString())
          .noneMatch(each -> each.equalsIgnoreCase(name) || each.equalsIgnoreCase(wildcard))) {
        throw new CertificateException("the certificate isn't for " + name);
      }
    } catch (CertificateException error) {
      throw new IOException(error.getMessage(), error);
    }
  }

  private List<Target> lookUp() {
    try {
      return Stream.of(InetAddress.getAllByName(uri.getHost()))
          .map(ip -> (ip instanceof Inet6Address ? "[%s]" : "%s").formatted(ip.getHostAddress()))
          .sorted().map(address -> new Target(this, address)).toList();
    } catch (UnknownHostException unknown) {
      return List.of();
    }
  }

  /** A connection keeps its first certificates, so renewed ones need a new pool. */
  private HttpClient connections() {
    if (http == null || context != credentials.current()) {
      close();
      context = credentials.current();
      var builder = HttpClient.newBuilder()
          .version(HttpClient.Version.HTTP_1_1).proxy(HttpClient.Builder.NO_PROXY)
          .executor(Loop.HTTP);
      if (context != null) {
        builder.sslContext(context);
      }
      if (isName) { // the certificate is checked against this name, also when an address is dialled
        var parameters = new SSLParameters();
        parameters.setServerNames(List.of(new SNIHostName(uri.getHost().replaceFirst("\\.$", ""))));
        builder.sslParameters(parameters);
      }
      http = builder.build();
    }
    return http;
  }
}
