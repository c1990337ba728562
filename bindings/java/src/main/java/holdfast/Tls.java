package holdfast;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.util.List;
import javax.net.ssl.SNIHostName;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLEngineResult;
import javax.net.ssl.SSLEngineResult.HandshakeStatus;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLPeerUnverifiedException;

/** The TLS layer of one connection. It does no I/O, and only one thread at a time may use it. */
final class Tls {
  private static final int DNS_NAME = 2; // the type code of a dNSName subject alternative name
  // A large upload is encrypted only this far ahead of the socket, so that it doesn't hold up the
  // other connections.
  private static final int MAX_UNSENT_BYTES = 64 << 10;

  final ByteQueue received = new ByteQueue();
  final ByteQueue unsent = new ByteQueue();

  private final SSLContext context;
  private final Endpoint endpoint;
  private final ByteQueue input;
  private final ByteQueue output;
  private SSLEngine engine;
  private boolean isEstablished;

  /** It decrypts `received` into `input`, and encrypts `output` into `unsent`. */
  Tls(SSLContext context, Endpoint endpoint, ByteQueue input, ByteQueue output) {
    this.context = context;
    this.endpoint = endpoint;
    this.input = input;
    this.output = output;
  }

  /** Until this is true, advance() may take seconds, and may run the application's code. */
  boolean isEstablished() {
    return isEstablished;
  }

  boolean isClosedByPeer() {
    return engine.isInboundDone();
  }

  /** Does all that is possible with the queued bytes. */
  void advance() throws IOException {
    if (engine == null) {
      begin();
    }
    HandshakeStatus before;
    boolean hasMoved;
    do {
      before = engine.getHandshakeStatus();
      hasMoved = step(before);
    } while (hasMoved || engine.getHandshakeStatus() != before);
  }

  private void begin() throws IOException {
    // The engine gets the configured host, and never an address that DNS has chosen, because it
    // accepts a certificate for whichever it gets.
    engine = context.createSSLEngine(endpoint.tlsHost(), endpoint.port());
    engine.setUseClientMode(true);
    SSLParameters parameters = engine.getSSLParameters();
    parameters.setEndpointIdentificationAlgorithm("HTTPS");
    if (endpoint.isName) { // by itself, the JDK omits a name that has no dot
      parameters.setServerNames(List.of(new SNIHostName(endpoint.tlsHost())));
    }
    engine.setSSLParameters(parameters);
    engine.beginHandshake();
  }

  private boolean step(HandshakeStatus status) throws IOException {
    if (status == HandshakeStatus.NEED_TASK) {
      engine.getDelegatedTask().run();
      return true;
    }
    if (status == HandshakeStatus.NEED_WRAP) {
      return encrypt(ByteBuffer.allocate(0));
    }
    if (status != HandshakeStatus.NOT_HANDSHAKING) {
      return decrypt();
    }
    if (!isEstablished) {
      requireDnsName();
      isEstablished = true;
    }
    return decrypt()
        || output.size() > 0 && unsent.size() < MAX_UNSENT_BYTES && encrypt(output.front());
  }

  private boolean encrypt(ByteBuffer plain) throws IOException {
    SSLEngineResult result = unsent.append(
        engine.getSession().getPacketBufferSize(), space -> engine.wrap(plain, space));
    return result.bytesProduced() > 0;
  }

  private boolean decrypt() throws IOException {
    return received.size() > 0 && input.append(engine.getSession().getApplicationBufferSize(),
        space -> engine.unwrap(received.front(), space)).bytesConsumed() > 0;
  }

  /**
   * If a certificate has no DNS name, the JDK accepts a matching common name. That could be a
   * client's certificate.
   */
  private void requireDnsName() throws IOException {
    var certificate = (X509Certificate) engine.getSession().getPeerCertificates()[0];
    try {
      var names = certificate.getSubjectAlternativeNames();
      if (endpoint.isName
          && (names == null || names.stream().noneMatch(each -> each.get(0).equals(DNS_NAME)))) {
        throw new CertificateException("the node's certificate isn't for " + endpoint.tlsHost());
      }
    } catch (CertificateException rejected) {
      throw new SSLPeerUnverifiedException(rejected.getMessage());
    }
  }
}
