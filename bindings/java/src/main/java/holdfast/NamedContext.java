package holdfast;

import java.security.SecureRandom;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.util.Collections;
import java.util.Set;
import java.util.WeakHashMap;
import javax.net.ssl.KeyManager;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLContextSpi;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLPeerUnverifiedException;
import javax.net.ssl.SSLServerSocketFactory;
import javax.net.ssl.SSLSessionContext;
import javax.net.ssl.SSLSocketFactory;
import javax.net.ssl.TrustManager;

/**
 * A TLS context that checks certificates against one name. Otherwise the JDK also accepts a
 * certificate for the dialled address, which DNS has chosen.
 */
final class NamedContext extends SSLContextSpi {
  private static final int DNS_NAME = 2; // the type code of a dNSName subject alternative name

  private final SSLContext context;
  private final String name;
  private final Set<SSLEngine> unchecked = Collections.newSetFromMap(new WeakHashMap<>());
  private CertificateException refusal;

  NamedContext(SSLContext context, String name) {
    this.context = context;
    this.name = name;
  }

  SSLContext asContext() {
    return new SSLContext(this, context.getProvider(), context.getProtocol()) {};
  }

  /**
   * Returns an error if any handshake accepted a certificate that has no DNS name, only a matching
   * common name. That could be a client's certificate. The check covers all connections, because a
   * response's body handler can't tell which connection it is on.
   */
  synchronized CertificateException refusal() {
    unchecked.removeIf(this::check);
    return refusal;
  }

  /** Checks the peer's certificate. Returns false if the handshake hasn't finished. */
  private boolean check(SSLEngine engine) {
    try {
      var certificate = (X509Certificate) engine.getSession().getPeerCertificates()[0];
      var names = certificate.getSubjectAlternativeNames();
      if (names == null || names.stream().noneMatch(each -> each.get(0).equals(DNS_NAME))) {
        refusal = new CertificateException("the node's certificate isn't for " + name);
      }
    } catch (CertificateException malformed) {
      refusal = malformed;
    } catch (SSLPeerUnverifiedException notYet) {
      return false;
    }
    return true;
  }

  @Override
  protected synchronized SSLEngine engineCreateSSLEngine(String host, int port) {
    SSLEngine engine = context.createSSLEngine(name, port);
    if (!host.equalsIgnoreCase(name)) { // if the URL has the name, only the JDK's checks apply
      unchecked.add(engine);
    }
    return engine;
  }

  @Override
  protected SSLEngine engineCreateSSLEngine() {
    return engineCreateSSLEngine("", -1);
  }

  @Override
  protected void engineInit(KeyManager[] keys, TrustManager[] trust, SecureRandom random) {
    throw new UnsupportedOperationException();
  }

  @Override
  protected SSLSocketFactory engineGetSocketFactory() {
    return context.getSocketFactory();
  }

  @Override
  protected SSLServerSocketFactory engineGetServerSocketFactory() {
    return context.getServerSocketFactory();
  }

  @Override
  protected SSLSessionContext engineGetServerSessionContext() {
    return context.getServerSessionContext();
  }

  @Override
  protected SSLSessionContext engineGetClientSessionContext() {
    return context.getClientSessionContext();
  }
}
