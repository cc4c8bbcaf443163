package paxosd;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import paxosd.Pending.Reason;
import paxosd.wire.Connection;
import paxosd.wire.Loop;
import paxosd.wire.Message;
import paxosd.wire.Received;
import paxosd.wire.Server;

/** Follower reads. They go to the first working server over a connection without a session. */
final class FollowerReads {
  /** Maximum reads in flight: half of a node's limit per connection. */
  private static final int MAX_IN_FLIGHT = 64;

  /** How long a failed server is skipped. */
  private static final double PAUSE_MS = 5000;

  private static final Reason NO_RESPONSE = new Reason(Handshake.UNREACHABLE, "no server responded");

  private final Context context;
  private final Loop loop;

  /** By request number, in ascending order. */
  private final Map<Long, PendingRead> sent = new LinkedHashMap<>();
  private final Map<Long, PendingRead> waiting = new LinkedHashMap<>();

  /** The time until which each failed server is skipped. */
  private final Map<Server, Double> paused = new HashMap<>();

  private Connection connection;
  private long lastNo;

  /** The most recent error from a server, or else a timeout. */
  private Reason refusal = NO_RESPONSE;

  /** The target of the last redirect, for a client that cannot open a session. */
  private Server leader;
  private boolean isAlone;
  private boolean isClosed;

  /** {@code done} is called once, with null if another server must be tried. */
  private record PendingRead(long no, Message message, Consumer<Answer> done, Loop.Timer timer) {
    void finish(Answer answer) {
      timer.cancel();
      done.accept(answer);
    }
  }

  FollowerReads(Context context) {
    this.context = context;
    loop = context.loop();
  }

  /** Reads without a session: tries the servers in turn until one responds or the timeout expires. */
  void readAlone(AnswerFuture future, String value, double ageMs, double timeoutMs) {
    isAlone = true;
    refusal = NO_RESPONSE;
    readAlone(future, value, ageMs, loop.nowMs() + timeoutMs, 0);
  }

  private void readAlone(AnswerFuture future, String value, double ageMs, double untilMs, int rounds) {
    if (future.isDone()) return;
    double leftMs = untilMs - loop.nowMs();
    Reason reason = isClosed ? Core.CLOSED : refusal;
    if (isClosed || leftMs <= 0 || (rounds > 0 && reason.code().equals(LeaderFinder.NOT_ALLOWED))) {
      future.settle(new DefiniteException(reason.code(), reason.text(), new Asked(0, 0, value)));
      return;
    }
    read(value, ageMs, Math.min(leftMs, context.limits().greetingMs()), answer -> {
      if (answer != null) future.settle(answer);
      else if (next() != null) loop.execute(() -> readAlone(future, value, ageMs, untilMs, rounds));
      else {
        // Every server has failed.
        paused.clear();
        loop.after(Limits.pauseMs(rounds), () -> readAlone(future, value, ageMs, untilMs, rounds + 1));
      }
    });
  }

  /** Sends a read that may be stale by at most {@code ageMs}. */
  void read(String value, double ageMs, double waitMs, Consumer<Answer> done) {
    long no = ++lastNo;
    Message message = Message.of(Message.CLIENT_REQUEST)
        .with("request", Message.request(0, no).with("value", value))
        .with("read", true)
        .with("age_ms", (long) Math.min(ageMs, Message.MAX_NUMBER));
    waiting.put(no, new PendingRead(no, message, done, loop.after(waitMs, () -> expire(no))));
    pump();
  }

  void close() {
    isClosed = true;
    leave();
  }

  private void pump() {
    while (!waiting.isEmpty() && sent.size() < MAX_IN_FLIGHT) {
      if (connection == null) {
        Server server = next();
        if (server == null) {
          leave();
          return;
        }
        connection = new Connection(
            loop, server, context.credentials(), context.clusterInfo(), this::take, reason -> fail(Handshake.UNREACHABLE, reason));
      }
      PendingRead wanted = waiting.remove(waiting.keySet().iterator().next());
      sent.put(wanted.no(), wanted);
      connection.send(wanted.message());
    }
  }

  /** Returns the first server that has not failed recently. */
  private Server next() {
    double nowMs = loop.nowMs();
    List<Server> servers = new ArrayList<>(context.servers());
    if (leader != null) servers.add(leader);
    return context.clusterInfo().withAlternates(servers).stream()
        .filter(one -> paused.getOrDefault(one, nowMs) <= nowMs).findFirst().orElse(null);
  }

  private void take(Received message) {
    if (message.type() == Message.CLIENT_REDIRECT && isAlone) leader = message.leader();
    // Any other message means that this server cannot serve reads.
    if (message.type() != Message.CLIENT_RESPONSE || !message.read()) {
      String code = message.code();
      fail(code.isEmpty() ? Handshake.UNREACHABLE : code, code.isEmpty() ? "the node does not serve reads" : message.text());
      return;
    }
    PendingRead wanted = sent.remove(message.no());
    if (wanted == null) return;
    wanted.finish(new Answer(message.value(), message.entry(), 0, message.no()));
    pump();
  }

  /** Handles a read timeout. The server counts as failed only if this is the oldest read in flight. */
  private void expire(long no) {
    if (!sent.isEmpty() && sent.keySet().iterator().next() == no) {
      if (refusal == NO_RESPONSE) fail(Handshake.UNREACHABLE, "no response");
      else pause();
      return;
    }
    PendingRead late = sent.containsKey(no) ? sent.remove(no) : waiting.remove(no);
    if (late != null) late.finish(null);
  }

  /** Records a failure. The server is not skipped if it only closed an idle connection. */
  private void fail(String code, String text) {
    if (connection != null) refusal = new Reason(code, connection.server() + ": " + text);
    pause();
  }

  private void pause() {
    if (connection != null && !sent.isEmpty()) paused.put(connection.server(), loop.nowMs() + PAUSE_MS);
    leave();
  }

  /** Drops the connection. All pending reads fall back to another server. */
  private void leave() {
    if (connection != null) connection.drop();
    connection = null;
    List<PendingRead> left = new ArrayList<>(sent.values());
    left.addAll(waiting.values());
    sent.clear();
    waiting.clear();
    for (PendingRead wanted : left) wanted.finish(null);
  }
}
