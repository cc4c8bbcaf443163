package paxosd;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.file.Path;
import java.security.MessageDigest;
import java.util.HexFormat;
import paxosd.wire.Credentials;
import paxosd.wire.LineReader;
import paxosd.wire.Message;
import paxosd.wire.Received;
import paxosd.wire.Server;

/** An application's connection to its node. A single thread handles each value before it reads the next. */
final class AppConnection implements AutoCloseable {
  /** Maximum batching delay, so that a slow handler does not hold back earlier responses. */
  private static final long MAX_BATCH_DELAY_NS = 10_000_000;

  /** Time limit for the node to read the last responses of a failing application. */
  private static final int FINAL_FLUSH_TIMEOUT_MS = 1000;

  private static final String READ_FAILED = "the read handler failed";

  private final Socket socket;
  private final LineReader lines;

  /** The responses to values that arrived together are sent in one write. */
  private final ByteArrayOutputStream answers = new ByteArrayOutputStream();

  /** Upper bound on the arrival time of the oldest value in the batch. */
  private long began = System.nanoTime();

  /** Null if the application has no {@link Database}. */
  private Transaction transaction;

  private AppConnection(Socket socket) throws IOException {
    this.socket = socket;
    lines = new LineReader(socket.getInputStream());
  }

  /** Connects and subscribes to the log. */
  static AppConnection open(Server node, Credentials credentials, Message hello) throws IOException {
    Socket socket = new Socket(node.host(), node.port());
    socket.setTcpNoDelay(true);
    AppConnection connection;
    if (credentials == null) {
      connection = new AppConnection(socket);
      connection.answers.write(Message.of(Message.CLIENT_CONNECT_REQUEST).toLine());
      connection.answers.write(hello.toLine());
    } else {
      // With a token, no session is opened: none is needed, and the role app permits none.
      connection = new AppConnection(credentials.secure(socket));
      connection.answers.write(hello.with("token", credentials.token()).toLine());
    }
    return connection;
  }

  @Override
  public void close() throws IOException {
    socket.close();
  }

  /** Serves until the node has closed the connection. */
  void serve(Application application, Transaction transaction) throws Exception {
    this.transaction = transaction;
    while (true) {
      Iterable<Received> messages;
      try {
        boolean leaves = !lines.hasLine() || System.nanoTime() - began > MAX_BATCH_DELAY_NS;
        if (leaves) flush();
        messages = lines.next();
        if (leaves) began = System.nanoTime();
      } catch (paxosd.wire.ProtocolException error) {
        flushAndDrain();
        throw new IllegalStateException(error);
      } catch (IOException error) {
        return;
      }
      if (messages == null) return;
      try {
        for (Received message : messages) {
          // A save can take minutes, and the earlier responses must not wait for it.
          if (!message.save().isEmpty() && !tryFlush()) return;
          serve(message, application);
        }
      } catch (Exception error) {
        flushAndDrain();
        throw error;
      }
    }
  }

  /**
   * Delivers the responses that preceded a failure. Drains the input, because closing a socket with unread
   * data resets the connection and can discard them.
   */
  private void flushAndDrain() {
    try {
      flush();
      socket.shutdownOutput();
      long untilNs = System.nanoTime() + FINAL_FLUSH_TIMEOUT_MS * 1_000_000L;
      byte[] discarded = new byte[65_536];
      long leftMs = FINAL_FLUSH_TIMEOUT_MS;
      while (leftMs > 0) {
        socket.setSoTimeout((int) leftMs);
        if (socket.getInputStream().read(discarded) < 0) return;
        leftMs = (untilNs - System.nanoTime()) / 1_000_000;
      }
    } catch (IOException ignored) {
      // The caller reports the original failure.
    }
  }

  /** Returns false if the node has closed the connection. */
  private boolean tryFlush() {
    try {
      flush();
      return true;
    } catch (IOException error) {
      return false;
    }
  }

  private void flush() throws IOException {
    if (answers.size() > 0) send(answers.toByteArray());
    answers.reset();
  }

  /** A background save calls this from another thread. */
  private synchronized void send(byte[] bytes) throws IOException {
    socket.getOutputStream().write(bytes);
  }

  private void serve(Received message, Application application) throws Exception {
    if (message.type() == Message.ERROR) System.err.println("error from the node: " + message.error());
    if (message.type() != Message.LOG_RESPONSE) return;
    if (transaction != null && !message.commit().isEmpty()) {
      commit(message);
      return;
    }
    if (transaction != null && message.load().isEmpty()) transaction.requireCommits();
    if (!message.save().isEmpty() || !message.load().isEmpty()) saveOrLoad(message, application);
    else apply(message, application);
  }

  private void commit(Received message) throws IOException {
    transaction.commit(message.entry(), message.commit());
    Message done = Message.of(Message.APP_RESPONSE).with("entry", message.entry()).with("commit", message.commit());
    answers.write(done.toLine());
  }

  /** Saves or loads a snapshot, and reports success or the error once the file is complete. */
  private void saveOrLoad(Received message, Application application) throws IOException {
    Message done = Message.of(Message.APP_RESPONSE)
        .with("entry", message.entry())
        .with("save", message.save())
        .with("load", message.load());
    try {
      Application.Writer writer = useFile(message, application);
      Runnable addDigest = () -> done.with("digest", digestOf(message.save(), application.digest));
      if (writer != null) {
        Thread thread = new Thread(() -> finishSave(writer, addDigest, done), "paxosd-save");
        thread.setDaemon(true);
        thread.start();
        return;
      }
      addDigest.run();
    } catch (Exception | Error error) {
      reportFailure(done, error);
    }
    answers.write(done.toLine());
  }

  /** Returns the writer of a background save, and otherwise null. */
  private static Application.Writer useFile(Received message, Application application) throws Exception {
    boolean isSave = !message.save().isEmpty();
    if (isSave ? application.saver == null : application.loader == null) {
      throw new IllegalStateException("the application has no save and load handlers");
    }
    if (isSave) return application.saver.capture(Path.of(message.save()));
    application.loader.accept(Path.of(message.load()));
    return null;
  }

  private void finishSave(Application.Writer writer, Runnable addDigest, Message done) {
    try {
      writer.write();
      addDigest.run();
    } catch (Exception | Error error) {
      reportFailure(done, error);
    }
    try {
      send(done.toLine());
    } catch (IOException ignored) {
      // The serving thread detects a closed connection.
    }
  }

  /** Returns the hash of the application's digest. It is empty if there is none, which does not fail the save. */
  private static String digestOf(String path, Application.Digest<byte[]> digest) {
    if (digest == null || path.isEmpty()) return "";
    try {
      return HexFormat.of().formatHex(MessageDigest.getInstance("SHA-256").digest(digest.of(Path.of(path))));
    } catch (Exception | Error error) {
      System.err.print("cannot compute the digest of " + path + ": ");
      error.printStackTrace();
      return "";
    }
  }

  private static void reportFailure(Message done, Throwable error) {
    error.printStackTrace();
    done.with("value", error.toString());
  }

  private void apply(Received message, Application application) throws IOException {
    if (application.later != null && message.time() == 0) {
      throw new IllegalStateException(
          "the later handler needs timestamps, which this older node does not send; upgrade the node");
    }
    if (transaction != null) transaction.open(message.entry(), message.read());
    boolean maySchedule = application.later != null && !message.read();
    PendingActions actions = maySchedule ? new PendingActions() : null;
    TimedRequest request = new TimedRequest(message, actions);
    Message answer = Message.of(Message.APP_RESPONSE)
        .with("request", Message.request(message.id(), message.no()))
        .with("entry", message.entry())
        .with("read", message.read());
    try {
      String value = handle(message, request, application);
      answer.with("value", maySchedule ? actions.fit(value) : value);
      if (maySchedule) actions.addTo(answer);
    } catch (AppException refusal) {
      answer.with("value", "error: " + refusal.getMessage());
    } catch (PendingActions.LimitException limit) {
      System.err.println("the handler stopped at entry " + message.entry() + ": " + limit.getMessage());
      answer.with("value", "error: " + limit.getMessage());
      if (maySchedule) actions.addTo(answer);
    } catch (Exception | Error error) { // includes StackOverflowError
      if (!message.read()) throw new IllegalStateException("the handler failed at entry " + message.entry(), error);
      // A read changes no state, so the process can continue. Clients do not receive the details.
      System.err.print(READ_FAILED + ": ");
      error.printStackTrace();
      answer.with("value", "error: " + READ_FAILED);
    }
    request.close();
    if (transaction != null) transaction.check(message.entry());
    if (!message.noset()) answers.write(answer.toLine());
  }

  private static String handle(Received message, TimedRequest request, Application application) throws Exception {
    if (message.later() && application.later != null) {
      application.later.hear(message.value(), request);
      return "";
    }
    boolean isRead = message.read() && application.reader != null;
    String value = (isRead ? application.reader : application.handler).handle(message.value(), request);
    if (value == null) throw new NullPointerException("the handler returned null");
    return value;
  }
}
