package paxosd.wire;

import java.io.IOException;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.InvalidPathException;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.attribute.BasicFileAttributes;
import java.nio.file.attribute.PosixFileAttributeView;
import java.nio.file.attribute.PosixFilePermission;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.CertPathValidatorException;
import java.security.cert.CertPathValidatorException.BasicReason;
import java.security.cert.CertificateException;
import java.security.cert.CertificateExpiredException;
import java.security.cert.CertificateNotYetValidException;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import javax.net.ssl.SNIHostName;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.SSLSocketFactory;
import javax.net.ssl.TrustManagerFactory;

/**
 * A client file created by {@code paxosd key client}: a token and the CA certificates that authenticate the
 * nodes. The file is checked for changes at each connection, so it can be replaced without a restart.
 */
public final class Credentials {
  /** The environment variable that holds the default path of the client file. */
  public static final String VARIABLE = "PAXOSD_CLIENT";

  /** The name expected in node certificates, at any address, unless the client file specifies another. */
  private static final String NODE_NAME = "paxosd";

  /**
   * Large enough for a corporate CA bundle of a few hundred kilobytes. Bounds the read if the path is wrong.
   */
  private static final int MAX_FILE_BYTES = 1024 * 1024;

  private static final Pattern CLUSTER_KEY = Pattern.compile("^\\s*pxk1\\.", Pattern.MULTILINE);
  private static final Pattern TOKEN = Pattern.compile("^token (pxt1\\.[\\w.-]+)\\s*$", Pattern.MULTILINE);
  private static final Pattern NAME = Pattern.compile("^name ([\\w.-]+)\\s*$", Pattern.MULTILINE);

  /** Client files by path, so that all clients of a process share one TLS context. */
  private static final Map<String, Credentials> FILES = new ConcurrentHashMap<>();

  private final String path;
  private Identity pass;

  /** The leader that a client of this process found most recently, which saves TLS handshakes. */
  private volatile Found leader = new Found(null, Double.NEGATIVE_INFINITY);

  private record Found(Server server, double atMs) {}

  /** File metadata that detects a change since the last read. */
  private List<Object> stamp = List.of();

  /** A client's token and TLS configuration. Not a record, whose toString would reveal the token. */
  static final class Identity {
    final String token;
    private final String name;
    private final SSLContext context;

    private Identity(String token, String name, SSLContext context) {
      this.token = token;
      this.name = name;
      this.context = context;
    }

    /** Creates the TLS engine for one connection. */
    SSLEngine newEngine(int port) {
      SSLEngine engine = context.createSSLEngine(name, port);
      engine.setSSLParameters(demanding(engine.getSSLParameters()));
      engine.setUseClientMode(true);
      return engine;
    }

    /** Performs the TLS handshake on a blocking socket. */
    private SSLSocket secure(Socket socket) throws IOException {
      SSLSocketFactory factory = context.getSocketFactory();
      SSLSocket secure = (SSLSocket) factory.createSocket(socket, name, socket.getPort(), true);
      secure.setSSLParameters(demanding(secure.getSSLParameters()));
      secure.startHandshake();
      return secure;
    }

    /** Requires TLS 1.3 and a certificate for the node name. */
    private SSLParameters demanding(SSLParameters parameters) {
      parameters.setEndpointIdentificationAlgorithm("HTTPS");
      parameters.setProtocols(new String[] {"TLSv1.3"});
      // By default, the JDK sends no SNI name without a dot.
      parameters.setServerNames(List.of(new SNIHostName(name.getBytes(StandardCharsets.US_ASCII))));
      return parameters;
    }
  }

  private Credentials(String path) {
    this.path = path;
  }

  /**
   * Returns the client file at {@code path}, or by default the one in PAXOSD_CLIENT. Returns null if the path
   * is unset or empty.
   *
   * @throws IllegalArgumentException if the file is invalid
   */
  public static Credentials find(String path) {
    String named = path == null ? Objects.requireNonNullElse(System.getenv(VARIABLE), "") : path;
    if (named.isEmpty()) return null;
    if (!Secrets.without(named).equals(named)) {
      throw new IllegalArgumentException(
          "expected the path of a client file but got a token; pass the file that contains it");
    }
    Credentials file = FILES.getOrDefault(named, new Credentials(named));
    file.read();
    FILES.put(named, file);
    return file;
  }

  /** Whether the role of the token forbids sessions. */
  public synchronized boolean readsOnly() {
    return pass.token.startsWith("pxt1.read.") || pass.token.startsWith("pxt1.app.");
  }

  /** Records the leader for the other clients of this process. */
  public void tell(Server leader, double nowMs) {
    this.leader = new Found(leader, nowMs);
  }

  /** Returns the leader if a client has found it after {@code sinceMs}, or else null. */
  public Server leaderSince(double sinceMs) {
    Found found = leader;
    return found.atMs() < sinceMs ? null : found.server();
  }

  /** Returns the client's token. */
  public String token() {
    return newest().token;
  }

  /** Performs the TLS handshake on a blocking socket. */
  public Socket secure(Socket socket) throws IOException {
    try {
      return newest().secure(socket);
    } catch (IOException error) {
      socket.close();
      throw new IOException(explain(error), error);
    }
  }

  /** Returns the current contents, or the last valid contents if the file has become unreadable. */
  synchronized Identity newest() {
    try {
      read();
    } catch (IllegalArgumentException error) {
      if (pass == null) throw error;
    }
    return pass;
  }

  private synchronized void read() {
    try {
      Path file = Path.of(path);
      BasicFileAttributes found = Files.readAttributes(file, BasicFileAttributes.class);
      Set<PosixFilePermission> rights = rightsOf(file);
      List<Object> newest = Stream.of(found.fileKey(), found.lastModifiedTime(), found.size(), rights)
          .map(String::valueOf).map(Object.class::cast).toList();
      if (pass != null && newest.equals(stamp)) return;
      check(found, rights);
      pass = parse(decode(Files.readAllBytes(file)));
      stamp = newest;
    } catch (IOException | InvalidPathException error) {
      boolean isAbsent = error instanceof NoSuchFileException;
      String why = isAbsent ? "no such file" : "open failed (" + error + ")";
      throw new IllegalArgumentException("cannot read client file " + path + ": " + why, error);
    }
  }

  private static Set<PosixFilePermission> rightsOf(Path file) throws IOException {
    PosixFileAttributeView view = Files.getFileAttributeView(file, PosixFileAttributeView.class);
    return view == null ? Set.of() : view.readAttributes().permissions();
  }

  private void check(BasicFileAttributes found, Set<PosixFilePermission> rights) {
    if (!found.isRegularFile()) throw new IllegalArgumentException(path + " is not a file");
    if (rights.stream().anyMatch(right -> right.name().startsWith("OTHERS"))) {
      throw new IllegalArgumentException(
          path + " is accessible to other users; run: chmod o= " + path);
    }
    if (found.size() > MAX_FILE_BYTES) {
      throw new IllegalArgumentException(path + " is too large for a client file");
    }
  }

  /** Decodes UTF-8, removes a byte-order mark and trailing whitespace, and converts line endings to LF. */
  private String decode(byte[] bytes) {
    try {
      String text = StandardCharsets.UTF_8.newDecoder().decode(ByteBuffer.wrap(bytes)).toString();
      return text.replaceFirst("^\ufeff", "").lines().map(String::stripTrailing).collect(Collectors.joining("\n"));
    } catch (CharacterCodingException error) {
      throw new IllegalArgumentException(path + " is not UTF-8 text; save it as UTF-8");
    }
  }

  private Identity parse(String text) {
    if (CLUSTER_KEY.matcher(text).find()) {
      throw new IllegalArgumentException(
          path + " contains a cluster key, which is only for nodes; \"paxosd key client\" creates a client file from it");
    }
    Matcher token = TOKEN.matcher(text);
    Matcher other = NAME.matcher(text);
    String name = other.find() ? other.group(1) : NODE_NAME;
    List<String> certificates = Authorities.certificatesIn(text);
    if (!token.find() || certificates.isEmpty() && name.equals(NODE_NAME)) {
      throw new IllegalArgumentException(path
          + " is not a client file or is truncated: \"paxosd key client\" writes a line \"token …\" and certificates");
    }
    try {
      return new Identity(token.group(1), name, trusting(certificates));
    } catch (GeneralSecurityException | IOException error) {
      throw new IllegalArgumentException(
          "the certificates in " + path + " are invalid; copy the file again", error);
    }
  }

  /** Creates a context that trusts only these certificates or, if there are none, the system trust store. */
  private static SSLContext trusting(List<String> certificates) throws GeneralSecurityException, IOException {
    KeyStore trusted;
    if (!certificates.isEmpty()) trusted = Authorities.storeOf(certificates);
    else trusted = Authorities.ofThisMachine();
    TrustManagerFactory managers = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    managers.init(trusted);
    SSLContext context = SSLContext.getInstance("TLSv1.3");
    context.init(null, managers.getTrustManagers(), null);
    // Warm up the JDK's TLS code, whose first handshake is slow, before any request timeout runs.
    SSLEngine first = context.createSSLEngine();
    first.setUseClientMode(true);
    first.wrap(ByteBuffer.allocate(0), ByteBuffer.allocate(first.getSession().getPacketBufferSize()));
    return context;
  }

  /** Describes an error during the TLS handshake and its remedy. */
  synchronized String explain(IOException error) {
    for (Throwable cause = error; cause != null; cause = cause.getCause()) {
      if (isAboutTime(cause)) {
        return "the node's certificate is expired or not yet valid; check the system clock";
      }
    }
    for (Throwable cause = error; cause != null; cause = cause.getCause()) {
      if (cause instanceof CertificateException && !pass.name.equals(NODE_NAME)) {
        return "the node has no certificate for " + pass.name + " from a CA trusted by " + path
            + "; start the node with --tls-cert and --tls-key, or create the client file without --name";
      }
      if (cause instanceof CertificateException) {
        return "the node's certificate does not match " + path
            + ": the file belongs to another cluster, or the cluster key was rotated";
      }
    }
    // A node without a cluster key responds in plain text or not at all.
    return "TLS handshake failed: the node has no key and needs no client file, or this is not a paxosd node";
  }

  private static boolean isAboutTime(Throwable cause) {
    if (cause instanceof CertPathValidatorException path) {
      return path.getReason() == BasicReason.EXPIRED || path.getReason() == BasicReason.NOT_YET_VALID;
    }
    return cause instanceof CertificateExpiredException || cause instanceof CertificateNotYetValidException;
  }

  /** Adds the remedy to an authentication error if the client has no credentials. */
  public static String advise(String code, String text, Credentials own) {
    boolean isAboutWho = Pattern.compile("\\b(token|TLS)\\b").matcher(text).find();
    if (!code.equals("not-allowed") || own != null || !isAboutWho) return text;
    return text + "; specify a client file with \"credentials\", " + VARIABLE + " or --as";
  }
}
