package paxosd.wire;

import java.io.EOFException;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.StandardSocketOptions;
import java.nio.channels.SelectionKey;
import java.nio.channels.SocketChannel;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.function.Consumer;

/** A message-oriented connection to a node. {@code onClosed} is called once, and no message follows it. */
public final class Connection {
  private static final int READ_BYTES = 64 * 1024;

  private final Loop loop;
  private final Server server;
  private final Credentials credentials;
  private final Queue<InetSocketAddress> places = new ArrayDeque<>();
  private final Bytes received = new Bytes();
  private final Bytes unsent = new Bytes();

  /** Encrypted output that has not been written yet. */
  private final Bytes sealed = new Bytes();

  private Consumer<Received> onMessage;
  private Consumer<String> onClosed;
  private InetSocketAddress place;
  private SocketChannel channel;
  private SelectionKey key;
  private Tls tls;

  /** The token and TLS configuration, or null for plain text. */
  private final Credentials.Identity pass;

  /** The token and cluster name for the first message. Null once they are sent. */
  private String token;
  private String cluster;

  private Runnable onSecure = () -> {};

  private final ClusterInfo clusterInfo;

  /** The connection error of each address. */
  private final List<String> errors = new ArrayList<>();

  private int searched;
  private boolean isFlushing;
  private boolean isOver;

  /** Connects to the first address of the server that accepts. */
  public Connection(
      Loop loop,
      Server server,
      Credentials credentials,
      ClusterInfo clusterInfo,
      Consumer<Received> onMessage,
      Consumer<String> onClosed) {
    this.loop = loop;
    this.server = server;
    this.credentials = credentials;
    listen(onMessage, onClosed);
    pass = credentials == null ? null : credentials.newest();
    token = pass == null ? null : pass.token;
    cluster = clusterInfo.cluster;
    this.clusterInfo = clusterInfo;
    Lookup.find(server, found -> loop.execute(() -> begin(found)));
  }

  public Server server() {
    return server;
  }

  /** Installs the callbacks of a new owner. */
  public void listen(Consumer<Received> onMessage, Consumer<String> onClosed) {
    this.onMessage = onMessage;
    this.onClosed = onClosed;
  }

  /** Calls back when the node is authenticated or the connection has closed. */
  public void whenSecure(Runnable action) {
    onSecure = action;
  }

  /** Sends a message, buffering it until the connection is open. */
  public void send(Message message) {
    if (isOver) return;
    unsent.add((token == null && cluster == null ? message : message.withSender(token, cluster)).toLine());
    token = cluster = null;
    if (isFlushing) return;
    // Batch the messages of one loop iteration into one write.
    isFlushing = true;
    loop.execute(() -> {
      isFlushing = false;
      guard(this::flush);
    });
  }

  /** Closes the connection without notifying its owner. */
  public void drop() {
    isOver = true;
    onSecure.run();
    close();
  }

  private void close() {
    if (channel == null) return;
    try {
      channel.close();
    } catch (IOException error) {
      // The channel is unusable either way.
    }
  }

  private void end(String reason) {
    if (isOver) return;
    drop();
    onClosed.accept(reason);
  }

  private void begin(List<InetSocketAddress> found) {
    places.addAll(found);
    if (!found.isEmpty()) {
      clusterInfo.others.put(
          server,
          found.stream().skip(1).map(one -> new Server(one.getAddress().getHostAddress(), server.port())).toList());
    }
    connect();
  }

  private void connect() {
    if (isOver) return;
    place = places.poll();
    if (place == null) {
      end(errors.isEmpty() ? "no address" : String.join(", ", errors));
      return;
    }
    try {
      channel = SocketChannel.open();
      channel.setOption(StandardSocketOptions.TCP_NODELAY, true);
      key = loop.watch(channel, SelectionKey.OP_CONNECT, this::ready);
      if (channel.connect(place)) ready();
    } catch (IOException error) {
      tryNext(error);
    }
  }

  private void tryNext(IOException error) {
    boolean isOnly = errors.isEmpty() && places.isEmpty();
    errors.add(error.getMessage() + (isOnly ? "" : " (" + place.getAddress().getHostAddress() + ")"));
    close();
    connect();
  }

  private void ready() {
    if (isOver) return;
    if (key.interestOps() == SelectionKey.OP_CONNECT) {
      try {
        if (!channel.finishConnect()) return;
      } catch (IOException error) {
        tryNext(error);
        return;
      }
      key.interestOps(SelectionKey.OP_READ);
      if (pass != null) tls = new Tls(pass.newEngine(server.port()));
    }
    guard(() -> {
      read();
      if (!isOver) flush();
    });
  }

  private interface Step {
    void run() throws IOException;
  }

  private void guard(Step step) {
    if (isOver) return;
    try {
      step.run();
    } catch (IOException error) {
      if (tls != null && !tls.isReady()) end(credentials.explain(error));
      else end(error instanceof EOFException ? "the node closed the connection" : String.valueOf(error.getMessage()));
    }
  }

  private void flush() throws IOException {
    if (key == null || key.interestOps() == SelectionKey.OP_CONNECT) return;
    Bytes out = unsent;
    if (tls != null) {
      tls.seal(unsent, sealed);
      out = sealed;
    }
    if (out.length() > 0) {
      try {
        out.drop(channel.write(out.view()));
      } catch (IOException error) {
        // Read the messages that the node sent before it closed the connection.
        read();
        throw error;
      }
    }
    key.interestOps(out.length() > 0 ? SelectionKey.OP_READ | SelectionKey.OP_WRITE : SelectionKey.OP_READ);
  }

  /** Delivers all received messages before it reports the end of the connection. */
  private void read() throws IOException {
    IOException end = receive(tls == null ? received : tls.arrived());
    if (tls != null) {
      if (!tls.open(received, sealed)) end = new EOFException();
      if (tls.isReady()) onSecure.run();
    }
    takeLines();
    if (end != null) throw end;
  }

  /** Returns the error that ended the input, or null. */
  private IOException receive(Bytes into) {
    try {
      int count;
      do {
        count = channel.read(into.space(READ_BYTES));
        into.added(Math.max(0, count));
      } while (count > 0 && into.length() <= Received.MAX_LINE_BYTES);
      return count < 0 ? new EOFException() : null;
    } catch (IOException error) {
      return error;
    }
  }

  private void takeLines() throws IOException {
    for (int end = received.endOfLine(searched); end >= 0; end = received.endOfLine(searched)) {
      searched = 0;
      for (Received message : Received.fromLine(received.take(end + 1))) {
        if (isOver) return;
        if (message.type() == Message.CLIENT_REDIRECT) clusterInfo.redirected(message);
        if (message.type() == Message.CLIENT_CONN || message.read()) clusterInfo.moved(message);
        onMessage.accept(message);
      }
      if (isOver) return;
    }
    searched = received.length();
    if (searched > Received.MAX_LINE_BYTES) {
      throw new ProtocolException("the node sent a line longer than " + Received.MAX_LINE_BYTES + " bytes");
    }
  }
}
