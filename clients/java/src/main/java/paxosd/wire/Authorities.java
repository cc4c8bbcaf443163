package paxosd.wire;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.util.List;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509TrustManager;

/** Loads the CA certificates that authenticate nodes. */
final class Authorities {
  private static final Pattern CERTIFICATE = Pattern.compile(
      "^-----BEGIN CERTIFICATE-----$[^-]*^-----END CERTIFICATE-----$", Pattern.MULTILINE);

  /** The standard environment variable that overrides the system trust store. */
  private static final String VARIABLE = "SSL_CERT_FILE";

  /** Locations of the system CA bundle. Many JDKs trust only their own bundled certificates. */
  private static final List<String> BUNDLES = List.of(
      "/etc/ssl/certs/ca-certificates.crt",
      "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
      "/etc/pki/tls/certs/ca-bundle.crt",
      "/etc/ssl/ca-bundle.pem",
      "/etc/ssl/cert.pem");

  private Authorities() {}

  /** Returns the PEM certificates in a text. */
  static List<String> certificatesIn(String text) {
    return CERTIFICATE.matcher(text).results().map(MatchResult::group).toList();
  }

  /** Returns the certificates that the system and the JDK trust. */
  static KeyStore ofThisMachine() throws GeneralSecurityException, IOException {
    String named = System.getenv(VARIABLE);
    if (named != null) return storeOf(certificatesIn(Files.readString(Path.of(named))));
    Path bundle = BUNDLES.stream().map(Path::of).filter(Files::isReadable).findFirst().orElse(null);
    KeyStore trusted = storeOf(
        bundle == null
            ? List.of()
            : certificatesIn(Files.readString(bundle)).stream().filter(Authorities::isReadable).toList());
    TrustManagerFactory own = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    own.init((KeyStore) null);
    for (TrustManager manager : own.getTrustManagers()) {
      if (!(manager instanceof X509TrustManager known)) continue;
      for (var authority : known.getAcceptedIssuers()) {
        trusted.setCertificateEntry("" + trusted.size(), authority);
      }
    }
    return trusted;
  }

  /** A store that holds these certificates. */
  static KeyStore storeOf(List<String> certificates) throws GeneralSecurityException, IOException {
    KeyStore trusted = KeyStore.getInstance(KeyStore.getDefaultType());
    trusted.load(null, null);
    for (String certificate : certificates) trusted.setCertificateEntry("" + trusted.size(), read(certificate));
    return trusted;
  }

  private static Certificate read(String certificate) throws CertificateException {
    byte[] bytes = certificate.getBytes(StandardCharsets.US_ASCII);
    return CertificateFactory.getInstance("X.509").generateCertificate(new ByteArrayInputStream(bytes));
  }

  /** The JDK may not support every certificate of the system bundle. */
  private static boolean isReadable(String certificate) {
    try {
      read(certificate);
      return true;
    } catch (CertificateException error) {
      return false;
    }
  }
}
