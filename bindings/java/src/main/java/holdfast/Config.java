package holdfast;

import java.nio.file.InvalidPathException;
import java.nio.file.Path;
import java.util.List;
import java.util.Objects;
import javax.net.ssl.SSLContext;

/** Says where the cell is. Each method returns a changed copy. */
public final class Config {
  final List<String> endpoints;
  final Path caCert;
  final Path cert;
  final Path key;
  final SSLContext sslContext;

  private Config(List<String> endpoints, Path caCert, Path cert, Path key, SSLContext sslContext) {
    this.endpoints = endpoints;
    this.caCert = caCert;
    this.cert = cert;
    this.key = key;
    this.sslContext = sslContext;
  }

  /** Reads HOLDFAST_ENDPOINTS, HOLDFAST_CACERT, HOLDFAST_CERT and HOLDFAST_KEY. */
  public static Config fromEnvironment() {
    return new Config(List.of(System.getenv().getOrDefault("HOLDFAST_ENDPOINTS", "")),
        pathIn("HOLDFAST_CACERT"), pathIn("HOLDFAST_CERT"), pathIn("HOLDFAST_KEY"), null);
  }

  /**
   * Takes HOST:PORT or URLs, of nodes or of a load balancer. A name with several addresses means
   * all of them. With a CA or a certificate, HOST:PORT means HTTPS. A string may list several
   * endpoints, and unix sockets among them are skipped. With cell:ID, no other cell is used.
   */
  public Config withEndpoints(List<String> endpoints) {
    return new Config(List.copyOf(endpoints), caCert, cert, key, sslContext);
  }

  /** Takes a PEM file, which is read again when it is renewed. */
  public Config withCaCert(Path caCert) {
    return new Config(endpoints, Objects.requireNonNull(caCert), cert, key, sslContext);
  }

  /** Takes PEM files, which are read again when they are renewed. */
  public Config withCertificate(Path cert, Path key) {
    return new Config(
        endpoints, caCert, Objects.requireNonNull(cert), Objects.requireNonNull(key), sslContext);
  }

  /** Takes a context that is used instead of the PEM files. */
  public Config withSslContext(SSLContext sslContext) {
    return new Config(endpoints, caCert, cert, key, Objects.requireNonNull(sslContext));
  }

  private static Path pathIn(String variable) {
    String value = System.getenv().getOrDefault(variable, "");
    try {
      return value.isEmpty() ? null : Path.of(value);
    } catch (InvalidPathException quotesTheValue) {
      throw new IllegalArgumentException(variable + " must name a PEM file");
    }
  }
}
