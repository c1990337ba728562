package holdfast;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.nio.charset.StandardCharsets;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.PrivateKey;
import java.security.PublicKey;
import java.security.Signature;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Reads certificates and keys from PEM. */
final class Pem {
  private static final Pattern KEY =
      Pattern.compile("-----BEGIN (RSA |EC )?PRIVATE KEY-----([A-Za-z0-9+/=\\s]+)-----END");
  private static final Pattern CERTIFICATE =
      Pattern.compile("-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----([^-]+)");
  private static final Map<String, String> SIGNATURES =
      Map.of("RSA", "SHA256withRSA", "EC", "SHA256withECDSA");
  private static final int OCTET_STRING = 0x04;
  private static final int SEQUENCE = 0x30;

  private Pem() {}

  /** Reads the certificates, and ignores anything around them, such as a BOM or a key. */
  static Certificate[] certificates(String pem) throws GeneralSecurityException {
    var factory = CertificateFactory.getInstance("X.509");
    var found = new ArrayList<Certificate>();
    for (Matcher block = CERTIFICATE.matcher(pem); block.find(); ) {
      byte[] der = Base64.getMimeDecoder().decode(block.group(1));
      found.add(factory.generateCertificate(new ByteArrayInputStream(der)));
    }
    if (found.isEmpty()) { // the JDK also reads DER and PKCS #7
      byte[] bytes = pem.getBytes(StandardCharsets.ISO_8859_1);
      try {
        found.addAll(factory.generateCertificates(new ByteArrayInputStream(bytes)));
      } catch (CertificateException none) {
        // Drop the exception: its message may quote the file, which may be a key.
      }
    }
    if (found.isEmpty()) {
      throw new GeneralSecurityException("the CA or certificate file has no PEM certificate");
    }
    return found.toArray(new Certificate[0]);
  }

  /** Reads a private key, and throws unless it matches the public key. */
  static PrivateKey privateKey(String pem, PublicKey owner) throws GeneralSecurityException {
    Matcher block = KEY.matcher(pem);
    if (!block.find()) {
      throw new GeneralSecurityException("the key file has no unencrypted PEM key");
    }
    byte[] der = Base64.getMimeDecoder().decode(block.group(2));
    var spec = new PKCS8EncodedKeySpec(block.group(1) == null ? der : asPkcs8(der, owner));
    String algorithm = owner.getAlgorithm();
    PrivateKey key = KeyFactory.getInstance(algorithm).generatePrivate(spec);
    var signature = Signature.getInstance(SIGNATURES.getOrDefault(algorithm, algorithm));
    signature.initSign(key);
    signature.update(owner.getEncoded());
    byte[] signed = signature.sign();
    signature.initVerify(owner);
    signature.update(owner.getEncoded());
    if (!signature.verify(signed)) {
      throw new GeneralSecurityException("the key doesn't belong to the certificate");
    }
    return key;
  }

  /** Converts an older key format to PKCS #8 for the JDK, using the public key's algorithm. */
  private static byte[] asPkcs8(byte[] key, PublicKey owner) {
    byte[] info = owner.getEncoded();
    int begin = 2 + (info[1] < 0 ? info[1] & 0x7f : 0);
    byte[] algorithm = Arrays.copyOfRange(info, begin, begin + 2 + info[begin + 1]);
    byte[] version = {2, 1, 0};
    return element(SEQUENCE, version, algorithm, element(OCTET_STRING, key));
  }

  private static byte[] element(int tag, byte[]... parts) {
    int length = Arrays.stream(parts).mapToInt(part -> part.length).sum();
    var out = new ByteArrayOutputStream();
    out.write(tag);
    if (length > 0xff) {
      out.write(0x82);
      out.write(length >> 8);
    } else if (length > 0x7f) {
      out.write(0x81);
    }
    out.write(length);
    Arrays.stream(parts).forEach(out::writeBytes);
    return out.toByteArray();
  }
}
