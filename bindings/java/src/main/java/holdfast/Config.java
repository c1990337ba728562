package holdfast;

import java.nio.file.InvalidPathException;
import java.nio.file.Path;
import java.util.List;
import java.util.Objects;
import javax.net.ssl.SSLContext;

/** Specifies how to reach the cell. It is immutable: each method returns a modified copy. */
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
   * Sets the endpoints of nodes or a load balancer, as HOST:PORT or URLs. All addresses of a host
   * name are used. With a CA or a certificate, HOST:PORT means HTTPS. A string may list several
   * endpoints, and unix sockets among them are skipped. An entry cell:ID pins the cell.
   */
  public Config withEndpoints(List<String> endpoints) {
    return new Config(List.copyOf(endpoints), caCert, cert, key, sslContext);
  }

  /** Sets the CA certificate's PEM file, which is reloaded when it changes. */
  public Config withCaCert(Path caCert) {
    return new Config(endpoints, Objects.requireNonNull(caCert), cert, key, sslContext);
  }

  /** Sets the PEM files of the client's certificate and key, which are reloaded on a change. */
  public Config withCertificate(Path cert, Path key) {
    return new Config(
        endpoints, caCert, Objects.requireNonNull(cert), Objects.requireNonNull(key), sslContext);
  }

  /** Sets a TLS context to use instead of the PEM files. */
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
