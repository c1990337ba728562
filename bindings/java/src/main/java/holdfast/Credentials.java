package holdfast;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.X509Certificate;
import java.util.Arrays;
import java.util.Date;
import java.util.List;
import java.util.regex.Pattern;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;

/** The TLS context, which is reloaded when its PEM files change. */
final class Credentials {
  private static final long REREAD_EVERY_MS = 1000;
  private static final char[] PASSWORD = "in memory".toCharArray();
  // Matches key material given as a path: PEM, or base64. Path collapses "//", so a line of base64
  // may be shorter than usual.
  private static final Pattern MAY_BE_A_KEY =
      Pattern.compile("\\n|-----|(MI|MH|MC4C|MEcC|LS0t)[\\w+/]{40}|[A-Za-z0-9+]{70}");

  private final Config config;
  private List<String> contents = List.of();
  private long readAtMs;
  private SSLContext context;

  Credentials(Config config) {
    this.config = config;
    context = config.sslContext;
    if (context == null && (config.cert == null) != (config.key == null)) {
      throw new IllegalArgumentException("the client certificate and its key must be set together");
    }
    try {
      read();
    } catch (IOException | GeneralSecurityException error) {
      throw new IllegalArgumentException("the TLS files can't be used: " + error, error);
    }
  }

  /** For HTTPS endpoints without a configured context, uses that of the JVM. */
  void useDefaultIfNone() {
    try {
      context = context == null ? SSLContext.getDefault() : context;
    } catch (GeneralSecurityException error) {
      throw new IllegalArgumentException("the JVM's TLS settings can't be used", error);
    }
  }

  /** Returns the TLS context, or null for plaintext. A reload creates a new object. */
  SSLContext current() {
    try {
      if (Clock.nowMs() - readAtMs >= REREAD_EVERY_MS) {
        read();
      }
    } catch (IOException | GeneralSecurityException | IllegalArgumentException error) {
      // During a rotation, the certificate and the key may not match. Keep the loaded ones.
    }
    return context;
  }

  private void read() throws IOException, GeneralSecurityException {
    readAtMs = Clock.nowMs();
    if (config.sslContext != null || config.caCert == null && config.cert == null) {
      return;
    }
    var read = List.of(textOf(config.caCert, "the CA (HOLDFAST_CACERT)"),
        textOf(config.cert, "the certificate (HOLDFAST_CERT)"),
        textOf(config.key, "the key (HOLDFAST_KEY)"));
    // Don't replace a certificate with one of a lower validityRank. For example, a new certificate
    // isn't valid yet if its issuer's clock is ahead.
    if (!read.equals(contents) && (contents.isEmpty() || config.cert == null
        || validityRank(read.get(1)) >= validityRank(contents.get(1)))) {
      var made = SSLContext.getInstance("TLS");
      made.init(config.cert == null ? null : keys(read.get(1), read.get(2)),
          config.caCert == null ? null : trust(read.get(0)), null);
      context = made;
      contents = read;
    }
  }

  /** Ranks a chain: 0 if not yet valid, 1 if expired (it can still renew, A11), 2 if valid. */
  private static int validityRank(String pem) throws IOException, GeneralSecurityException {
    var chain = Arrays.stream(Pem.certificates(pem)).map(X509Certificate.class::cast).toList();
    var now = new Date();
    return chain.stream().anyMatch(each -> now.before(each.getNotBefore())) ? 0
        : now.after(chain.get(0).getNotAfter()) ? 1 : 2;
  }

  private static String textOf(Path file, String what) throws IOException {
    try {
      return file == null ? "" : Files.readString(file, StandardCharsets.ISO_8859_1);
    } catch (IOException error) {
      // If the path is key material, the error would leak it, so don't even keep it as the cause.
      throw MAY_BE_A_KEY.matcher(file.toString()).find()
          ? new IOException(what + " must be the name of a PEM file, not its text") : error;
    }
  }

  private static KeyManager[] keys(String cert, String key)
      throws IOException, GeneralSecurityException {
    Certificate[] chain = Pem.certificates(cert);
    KeyStore store = emptyStore();
    store.setKeyEntry("client", Pem.privateKey(key, chain[0].getPublicKey()), PASSWORD, chain);
    var factory = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
    factory.init(store, PASSWORD);
    return factory.getKeyManagers();
  }

  private static TrustManager[] trust(String pem) throws IOException, GeneralSecurityException {
    KeyStore store = emptyStore();
    for (Certificate ca : Pem.certificates(pem)) {
      store.setCertificateEntry("ca" + store.size(), ca);
    }
    var factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    factory.init(store);
    return factory.getTrustManagers();
  }

  private static KeyStore emptyStore() throws IOException, GeneralSecurityException {
    var store = KeyStore.getInstance("JKS"); // PKCS #12 would spend time on hashing the password
    store.load(null, null);
    return store;
  }
}
