package holdfast;

import java.net.Inet6Address;
import java.net.InetAddress;
import java.net.URI;
import java.net.UnknownHostException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.concurrent.CompletableFuture;

/** One configured endpoint, and the addresses that its host name resolves to. */
final class Endpoint {
  private static final int DEFAULT_PORT = 7420;
  private static final long RESOLVE_EVERY_MS = 2000;

  /** One address of an endpoint. The address is empty until the host name has been resolved. */
  record Target(Endpoint endpoint, String address) {
    @Override
    public String toString() {
      return endpoint.scheme + "://"
          + (address.isEmpty() ? endpoint.authority() : endpoint.withPort(address));
    }
  }

  /** False if the host is an IP address. */
  final boolean isName;

  /** The last known addresses. Nothing waits for DNS, which would delay renewals. */
  List<Target> targets;

  /** True once the first lookup has finished, or if none is needed. */
  boolean isResolved;

  private final URI uri;
  private final String scheme;
  private final int port;
  private long resolveAtMs = Long.MIN_VALUE;

  private Endpoint(String text, boolean hasTls) {
    boolean isUrl = text.contains("://");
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
    isResolved = !isName;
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
    return uri.getHost() + ":" + port();
  }

  int port() {
    return port >= 0 ? port : usesTls() ? 443 : 80;
  }

  /** Returns the value of the Host header. */
  String authority() {
    return withPort(uri.getHost());
  }

  /** Returns the prefix under which a proxy serves the API, or "". */
  String path() {
    return uri.getRawPath();
  }

  /** Returns the name or IP address that a node's certificate must match. */
  String tlsHost() {
    return uri.getHost().replaceAll("[\\[\\]]|\\.$", "");
  }

  boolean usesTls() {
    return scheme.equals("https");
  }

  /** Starts a DNS lookup if one is due, and runs the action after it. */
  void resolveIfDue(Runnable onResolved) {
    if (!isName || Clock.nowMs() < resolveAtMs) {
      return;
    }
    resolveAtMs = Long.MAX_VALUE;
    CompletableFuture.supplyAsync(this::lookUp, Loop.BLOCKING).thenAcceptAsync(found -> {
      targets = found.isEmpty() ? targets : found;
      isResolved = true;
      resolveAtMs = Clock.nowMs() + RESOLVE_EVERY_MS;
      onResolved.run();
    }, Loop.MAIN);
  }

  private List<Target> lookUp() {
    try {
      return Arrays.stream(InetAddress.getAllByName(uri.getHost()))
          .map(ip -> (ip instanceof Inet6Address ? "[%s]" : "%s").formatted(ip.getHostAddress()))
          .sorted().map(address -> new Target(this, address)).toList();
    } catch (UnknownHostException unknown) {
      return List.of();
    }
  }

  private String withPort(String host) {
    return port < 0 ? host : host + ":" + port;
  }
}
