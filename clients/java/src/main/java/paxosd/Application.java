package paxosd;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.Map;
import java.util.Objects;
import paxosd.wire.Credentials;
import paxosd.wire.Message;
import paxosd.wire.Server;

/**
 * A replicated application: a function that receives every value of the log in order and returns the
 * responses.
 *
 * <pre>{@code
 * public static void main(String[] args) {
 *   Application.of((value, request) -> value.toUpperCase(Locale.ROOT)).run(args);
 * }
 * }</pre>
 *
 * <p>It must be deterministic. Do not depend on any clock except {@link TimedRequest#time}, randomness,
 * {@code HashMap} iteration order, or resources that other processes change. Any exception other than {@link
 * AppException} terminates the application on every node.
 */
public final class Application {
  /** Handles one value and returns the response. */
  @FunctionalInterface
  public interface Handler {
    String handle(String value, AppRequest request) throws Exception;
  }

  /** Handles one value of an application that uses time. */
  @FunctionalInterface
  public interface TimedHandler {
    String handle(String value, TimedRequest request) throws Exception;
  }

  /** Handles an expired alarm or the result of a call. */
  @FunctionalInterface
  public interface Later {
    void hear(String value, TimedRequest request) throws Exception;
  }

  /** Saves or loads a snapshot file. */
  @FunctionalInterface
  public interface StateFile {
    void accept(Path file) throws Exception;
  }

  /** Captures the state for a snapshot, and returns what writes it to the file. */
  @FunctionalInterface
  public interface Capture {
    Writer capture(Path file) throws Exception;
  }

  /** Writes the snapshot file of a captured state. */
  @FunctionalInterface
  public interface Writer {
    void write() throws Exception;
  }

  /** Computes a result that is equal for the snapshot files of equal states. */
  @FunctionalInterface
  public interface Digest<T> {
    T of(Path file) throws Exception;
  }

  final TimedHandler handler;

  /** Null if the application does not use time. */
  final Later later;

  TimedHandler reader;

  /** Returns null if it has already written the file. */
  Capture saver;

  StateFile loader;
  Digest<byte[]> digest;
  private Database database;
  private long first;
  private String credentials;

  private Application(TimedHandler handler, Later later) {
    this.handler = handler;
    this.later = later;
  }

  /** Creates an application with the given handler. */
  public static Application of(Handler handler) {
    return new Application(timed(handler), null);
  }

  /**
   * Creates an application that uses time, alarms and outbound calls. {@code later} handles an expired alarm
   * ({@link TimedRequest#later(String, java.time.Instant)}) or the result of a call ({@link
   * TimedRequest#call(String, String)}).
   */
  public static Application withLater(TimedHandler handler, Later later) {
    return new Application(handler, Objects.requireNonNull(later, "later"));
  }

  private static TimedHandler timed(Handler handler) {
    return handler == null ? null : (value, request) -> handler.handle(value, request.untimed());
  }

  /**
   * Sets the handler for values from {@link Client#read(String)}, which must not change the state. An
   * exception fails only that read. Without this handler, reads are logged and passed to the main handler.
   */
  public Application reads(Handler reader) {
    this.reader = timed(reader);
    return this;
  }

  /**
   * Like {@link #reads}, for an application from {@link #withLater}. The request carries the current time.
   */
  public Application readsWithTime(TimedHandler reader) {
    if (later == null) throw new IllegalStateException("readsWithTime requires an application created by withLater");
    this.reader = reader;
    return this;
  }

  /**
   * {@code save} writes the complete state to the given snapshot file, and {@code load} restores it before
   * any value is handled. Without them, the log is never compacted and is replayed in full at every start.
   */
  public Application keepsState(StateFile save, StateFile load) {
    Capture atOnce = file -> {
      save.accept(file);
      return null;
    };
    return keepsStateInBackground(save == null ? null : atOnce, load);
  }

  /**
   * Like {@link #keepsState}, but {@code capture} only captures the state. Its result writes the file on
   * another thread while later values are handled, and must not see their changes.
   */
  public Application keepsStateInBackground(Capture capture, StateFile load) {
    saver = capture;
    loader = load;
    return this;
  }

  /**
   * Given a completed snapshot file, {@code digest} returns bytes that are equal for equal states. The nodes
   * compare their hash instead of the file. After a background save, it runs on that thread.
   */
  public Application digest(Digest<byte[]> digest) {
    this.digest = digest;
    return this;
  }

  /** Like {@link #digest}, for a function that returns text. */
  public Application textDigest(Digest<String> digest) {
    return digest(file -> digest.of(file).getBytes(StandardCharsets.UTF_8));
  }

  /** Lets the application resume from its own database after a restart. Requires {@link #keepsState}. */
  public Application database(Database database) {
    this.database = database;
    return this;
  }

  /**
   * Sets the first entry to receive, for an application that commits its own database. Prefer {@link
   * #database}.
   */
  public Application from(long entry) {
    first = entry;
    return this;
  }

  /**
   * Sets the path of a client file with the role {@code app}, needed to connect to the client port of a node
   * with a cluster key. Default: the environment variable {@code PAXOSD_CLIENT}. {@code ""} means no
   * credentials.
   */
  public Application credentials(String path) {
    credentials = path;
    return this;
  }

  /**
   * Runs the application process: parses its flags, serves the node and exits. The exit code is 0 when the
   * node closes the connection, and 1, with the reason on standard error, when the node is unreachable or the
   * handler fails.
   */
  public void run(String... args) {
    System.exit(runToEnd(args));
  }

  private int runToEnd(String[] args) {
    Server node;
    try {
      Credentials.find(credentials);
      node = findNode(args, System.getenv());
    } catch (IllegalArgumentException error) {
      System.err.println(error.getMessage());
      return 1;
    }
    try {
      serve(node);
      return 0;
    } catch (IOException error) {
      System.err.println("cannot connect to the node at " + node + ": " + error.getMessage());
    } catch (Exception error) {
      error.printStackTrace();
    }
    return 1;
  }

  /**
   * Connects to a node as its application and handles every value of the log in order until the connection
   * closes.
   *
   * @param node {@code HOST:PORT}
   * @throws IOException if the node is unreachable
   * @throws Exception if the handler fails
   */
  public void serve(String node) throws Exception {
    serve(Server.parse(node));
  }

  private void serve(Server node) throws Exception {
    if (later != null && first > 0) {
      throw new IllegalStateException(
          "from cannot be combined with later, which starts from the first entry or a snapshot; remove from");
    }
    if (database != null && (saver == null || first > 0)) {
      throw new IllegalStateException("database requires keepsState, and cannot be combined with from");
    }
    Transaction transaction = database == null ? null : new Transaction(database);
    Message hello = Message.of(Message.CLIENT_APP)
        .with("entry", first)
        .with("reads", reader != null)
        .with("saves", saver != null)
        .with("later", later != null)
        .with("resume", transaction == null ? "" : transaction.resume());
    try (AppConnection connection = AppConnection.open(node, Credentials.find(credentials), hello)) {
      connection.serve(this, transaction);
    }
  }

  /**
   * Reads the node's address from {@code -paxos_addr=A -paxos_port=P} (one or two dashes, {@code =} or a
   * space), or else from the environment.
   */
  static Server findNode(String[] args, Map<String, String> environment) {
    String host = findFlag(args, "paxos_addr", environment.get("PAXOS_ADDR"));
    String port = findFlag(args, "paxos_port", environment.get("PAXOS_PORT"));
    if (host == null || host.isEmpty() || port == null || port.isEmpty()) {
      throw new IllegalArgumentException(
          "missing node address: pass -paxos_addr=A -paxos_port=P, or set PAXOS_ADDR and PAXOS_PORT");
    }
    return Server.parse(host + ":" + port);
  }

  private static String findFlag(String[] args, String name, String otherwise) {
    for (int i = 0; i < args.length; i++) {
      String flag = args[i].replaceFirst("^--?", "");
      if (flag.equals(args[i])) continue;
      if (flag.startsWith(name + "=")) return flag.substring(name.length() + 1);
      if (flag.equals(name) && i + 1 < args.length) return args[i + 1];
    }
    return otherwise;
  }
}
