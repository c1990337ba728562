package holdfast;

import java.net.Inet6Address;
import java.net.InetAddress;
import java.net.URI;
import java.net.UnknownHostException;
import java.net.http.HttpRequest;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;

/** One configured endpoint, and the addresses that its host name resolves to. */
final class Endpoint {
  private static final int DEFAULT_PORT = 7420;
  private static final long RESOLVE_EVERY_MS = 2000;
  private static final long SLOW_LOOKUP_MS = 500;

  /** One address of an endpoint. The address is empty until the host name has been resolved. */
  record Target(Endpoint endpoint, String address) {
    /** True if a member with this HOST:PORT in the cell's configuration is at this target. */
    boolean isAt(String member) {
      String suffix = ":" + endpoint.portOrDefault();
      if (address.isEmpty() || !member.endsWith(suffix)) {
        return false;
      }
      String host = normalized(member.substring(0, member.length() - suffix.length()));
      return host.equals(normalized(address)) || host.equals(normalized(endpoint.uri.getHost()));
    }

    @Override
    public String toString() {
      return endpoint.origin(address.isEmpty() ? endpoint.uri.getHost() : address);
    }
  }

  /** The host name that a node's certificate must match. Empty for an IP, and without TLS. */
  final String tlsName;

  /** Completes when the latest DNS lookup has finished. */
  CompletableFuture<Void> resolved = CompletableFuture.completedFuture(null);

  private final URI uri;
  private final String scheme;
  private final int port;
  private final boolean isUrl;
  private final boolean isName;
  private List<Target> targets;
  private long resolveAtMs = Long.MIN_VALUE;
  private long dnsWorksUntilMs;

  private Endpoint(String text, boolean hasTls) {
    isUrl = text.contains("://");
    uri = URI.create((isUrl ? "" : hasTls ? "https://" : "http://") + text.replaceFirst("/$", ""));
    scheme = String.valueOf(uri.getScheme()).toLowerCase(Locale.ROOT);
    port = uri.getPort() < 0 && !isUrl ? DEFAULT_PORT : uri.getPort();
    String host = uri.getHost();
    if (!scheme.matches("https?") || host == null || host.matches("\\d+")
        || uri.getAuthority().endsWith(":") || port == 0 || port > 65_535) {
      throw new IllegalArgumentException("the endpoint " + Messages.quoted(text)
          + " must be HOST:PORT or an HTTP URL, with no underscore in the host name");
    }
    isName = !host.matches("\\[.*|[\\d.]+");
    tlsName = isName && usesTls() ? host.replaceFirst("\\.$", "") : "";
    targets = List.of(new Target(this, isName ? "" : host));
  }

  /** Splits at commas and white space. "cell ID" and "cell=ID", in any case, become cell:ID. */
  static List<String> split(List<String> lists) {
    String all = String.join(",", lists)
        .replaceAll("(?i)(?<![^,\\s])cell[=\\s]+(\\p{XDigit}{16})(?![^,\\s])", "cell:$1");
    var texts = new ArrayList<>(List.of(all.split("[,\\s]+")));
    texts.remove("");
    return texts;
  }

  /** Removes cell:ID from the list, and returns the ID or "". cell:PORT is a host, and stays. */
  static String takeCell(List<String> texts) {
    for (String text : texts) {
      if (text.matches("(?i)cell(=.*)?")) { // split() found no valid ID after it
        throw new IllegalArgumentException(Messages.printable(text) + ": write cell:ID with the 16"
            + " hex digits that lockctl status prints, or cell:7420 for a host named cell");
      }
    }
    var items = texts.stream().filter(text -> text.matches("cell:(?!0*\\d{1,5}(/|$)).*")).toList();
    for (String item : items) {
      if (!item.matches("cell:\\p{XDigit}{16}") || !item.equalsIgnoreCase(items.get(0))) {
        throw new IllegalArgumentException(
            Messages.printable(item)
                + ": the endpoints may name one cell only, as cell:ID with 16 hex digits");
      }
    }
    texts.removeAll(items);
    return items.isEmpty() ? "" : items.get(0).substring(5).toLowerCase(Locale.ROOT);
  }

  /** Skips unix sockets, so that all clients of a machine can share one setting. */
  static List<Endpoint> parse(List<String> texts, boolean hasTls, Log log) {
    List<Endpoint> all = texts.stream().filter(text -> !text.matches("unix:.+"))
        .map(text -> new Endpoint(text, hasTls)).toList();
    if (all.isEmpty()) {
      throw new IllegalArgumentException(texts.isEmpty()
          ? "no endpoints: pass HOST:PORT, or set HOLDFAST_ENDPOINTS"
          : "the Java client can't use a unix socket: add HOST:PORT or a URL to the endpoints");
    }
    boolean needsTls = hasTls || all.stream().anyMatch(Endpoint::usesTls);
    for (Endpoint each : all) {
      if (needsTls && !each.usesTls()) {
        throw new IllegalArgumentException("the endpoint " + each.name()
            + " is plaintext (http://), but "
            + (hasTls ? "TLS is configured" : "another endpoint uses TLS") + ": write https://");
      }
    }
    texts.stream().filter(text -> text.matches("\\p{XDigit}{16}"))
        .forEach(id -> log.warn("the endpoint " + id + " looks like a cell ID, but is used as a"
            + " host name: to pin the cell, write cell:" + id));
    return all;
  }

  /** Identifies the endpoint in messages. Unlike the URL, it never contains a password. */
  String name() {
    return uri.getHost() + ":" + portOrDefault();
  }

  private int portOrDefault() {
    return port >= 0 ? port : usesTls() ? 443 : 80;
  }

  boolean usesTls() {
    return scheme.equals("https");
  }

  /** Returns the last known addresses. It never waits for DNS, which would delay renewals. */
  List<Target> targets() {
    if (isName && Clock.nowMs() >= resolveAtMs) {
      resolveAtMs = Long.MAX_VALUE;
      dnsWorksUntilMs = Math.min(dnsWorksUntilMs, Clock.nowMs() + SLOW_LOOKUP_MS);
      resolved = CompletableFuture.supplyAsync(this::lookUp, Loop.BLOCKING).thenAcceptAsync(all -> {
        targets = all.isEmpty() ? targets : all;
        dnsWorksUntilMs = all.isEmpty() ? 0 : Long.MAX_VALUE;
        resolveAtMs = Clock.nowMs() + RESOLVE_EVERY_MS;
      }, Loop.MAIN);
    }
    return targets;
  }

  /** Builds the HTTP request. If the address is empty, it first waits for the DNS lookup. */
  CompletableFuture<HttpRequest> message(String address, Request request, Scope scope) {
    if (address.isEmpty()) {
      return scope.bound(resolved).thenCompose(done -> targets.get(0).address().isEmpty()
          ? CompletableFuture.failedFuture(
              new UnknownHostException("can't resolve " + uri.getHost()))
          : message(targets.get(0).address(), request, scope));
    }
    if (scope.reason() != null) {
      return CompletableFuture.failedFuture(scope.reason());
    }
    // HttpClient takes the Host header from the URL, and virtual hosts need the name there. So if a
    // URL endpoint has only one address, send to the name. While DNS is failing or slow, use the
    // address, because the JDK would resolve the name for each request.
    boolean keepsName = isUrl && targets.size() == 1 && Clock.nowMs() < dnsWorksUntilMs;
    String url =
        origin(keepsName ? uri.getHost() : address) + uri.getRawPath() + request.pathAndQuery();
    return CompletableFuture.completedFuture(url).thenApply(text -> HttpRequest
        .newBuilder(URI.create(text)).headers(request.headers())
        .method(request.method, HttpRequest.BodyPublishers.ofString(request.text())).build());
  }

  private String origin(String host) {
    return scheme + "://" + host + (port < 0 ? "" : ":" + port);
  }

  /** Canonicalizes a host. An IPv6 address in brackets is parsed without a DNS lookup. */
  private static String normalized(String host) {
    try {
      return host.startsWith("[") && host.endsWith("]")
          ? InetAddress.getByName(host).getHostAddress() : host.toLowerCase(Locale.ROOT);
    } catch (UnknownHostException malformed) {
      return host;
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
}
