package paxosd;

import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;
import paxosd.Pending.Reason;
import paxosd.wire.Connection;
import paxosd.wire.Credentials;
import paxosd.wire.Loop;
import paxosd.wire.Message;
import paxosd.wire.Received;
import paxosd.wire.Server;

/**
 * A running watch with its own connection. It fails over to another server and never returns an older state.
 * It is confined to the client's event loop.
 */
final class WatchStream {
  /** A node is pinged after this much idle time. */
  private static final double QUIET_MS = 15_000;


  /**
   * Errors that every node would return. The last means that the client has seen an entry that this log
   * lacks: the cluster was replaced or restored from an older backup.
   */
  private static final Set<String> FINAL =
      Set.of("malformed", "line-too-long", "value-too-large", "answer-too-large", "not-known-chosen");

  /** No application handles reads. If one did before, it is restarting. */
  private static final String NO_READS = "not-connected";

  private final Context context;
  private final Loop loop;
  private final String value;
  private final Watch watch;
  private final Loop.Timer deadline;

  /** The failure of each server since the last result. */
  private final Map<Server, Reason> failures = new LinkedHashMap<>();

  /** The log position of the last result. */
  private long entry;
  private String last;
  private Connection connection;
  private Loop.Timer timer;

  private int turn;
  private int attempts;

  /** The target of the last redirect. */
  private Server named;
  private boolean isOver;

  WatchStream(Context context, String value, long entry, Watch watch) {
    this.context = context;
    this.value = value;
    this.entry = entry;
    this.watch = watch;
    loop = context.loop();
    double timeoutMs = context.limits().timeoutMs();
    deadline = loop.after(timeoutMs, () -> {
      Reason reason = reason();
      fail(reason.code(), reason.text() + " (timed out after " + Math.round(timeoutMs) + " ms)");
    });
    connect();
  }

  void close() {
    isOver = true;
    deadline.cancel();
    disconnect();
    watch.end();
  }

  private void disconnect() {
    if (timer != null) timer.cancel();
    if (connection != null) connection.drop();
    connection = null;
  }

  private void fail(String code, String text) {
    watch.fail(new DefiniteException(code, text, new Asked(0, 0, value)));
    close();
  }

  private Reason reason() {
    String code = failures.values().stream().map(Reason::code)
        .filter(one -> !one.equals(Handshake.UNREACHABLE)).findFirst().orElse(Handshake.UNREACHABLE);
    String text = failures.entrySet().stream()
        .map(failure -> failure.getKey() + ": " + failure.getValue().text()).collect(Collectors.joining("; "));
    return new Reason(code, text.isEmpty() ? "no server responded" : text);
  }

  private void connect() {
    List<Server> servers = context.clusterInfo().withAlternates(context.servers());
    Server server = named != null ? named : servers.get(turn++ % servers.size());
    named = null;
    attempts++;
    connection = new Connection(
        loop, server, context.credentials(), context.clusterInfo(), this::take, reason -> leave(Handshake.UNREACHABLE, reason));
    ask();
    question();
  }

  private void ask() {
    connection.send(Message.of(Message.CLIENT_REQUEST)
        .with("request", Message.request(0, 1).with("value", value).with("entry", entry))
        .with("read", true)
        .with("watch", true));
  }

  /** Starts the timeout for the node's next message. */
  private void question() {
    connection.send(Message.PING);
    double silenceMs = context.limits().greetingMs();
    after(silenceMs, () -> leave(Handshake.UNREACHABLE, "no response for " + Math.round(silenceMs) + " ms"));
  }

  private void after(double delayMs, Runnable action) {
    if (timer != null) timer.cancel();
    timer = loop.after(delayMs, action);
  }

  private void take(Received message) {
    // Schedules a ping for when the connection has been idle.
    after(QUIET_MS, this::question);
    if (message.isPong()) return;
    if (message.type() == Message.CLIENT_RESPONSE && message.read() && !message.watch()) {
      refused("malformed", "the node does not support watches; upgrade it");
    } else if (message.type() == Message.CLIENT_RESPONSE && message.read()) {
      attempts = 0;
      failures.clear();
      tell(new News(message.value(), message.entry()));
    } else if (message.type() == Message.CLIENT_REDIRECT) {
      named = message.leader();
      leave("no-leader", "the node has no application that serves reads");
    } else if (message.type() == Message.ERROR) {
      refused(message.code(), Credentials.advise(message.code(), message.text(), context.credentials()));
    }
  }

  private void tell(News news) {
    if (news.entry() < entry || news.value().equals(last)) return;
    deadline.cancel();
    entry = news.entry();
    last = news.value();
    watch.put(news);
  }

  private void refused(String code, String text) {
    if (FINAL.contains(code) || (code.equals(NO_READS) && last == null)) {
      fail(code, text);
      return;
    }
    leave(code, text);
    boolean isBarred = context.servers().stream()
        .allMatch(server -> failures.containsKey(server) && failures.get(server).code().equals(LeaderFinder.NOT_ALLOWED));
    if (isBarred) fail(LeaderFinder.NOT_ALLOWED, reason().text());
  }

  /** Fails over to the next server, with a backoff once all servers have failed. */
  private void leave(String code, String text) {
    if (isOver || connection == null) return;
    failures.put(connection.server(), new Reason(code, text));
    disconnect();
    after(Limits.pauseMs(attempts - context.servers().size() - 1), this::connect);
  }
}
