package paxosd;

import java.util.function.Consumer;
import paxosd.wire.Connection;
import paxosd.wire.Credentials;
import paxosd.wire.Loop;
import paxosd.wire.Message;
import paxosd.wire.Received;
import paxosd.wire.Server;

/**
 * Connects and opens a session. The result is delivered once, unless the handshake is cancelled. An
 * unreachable or unresponsive node yields the code {@code unreachable}. There is no timeout while the node
 * responds to pings, because it completes the handshake once it knows a leader, or times out itself.
 */
final class Handshake {
  /** The local error code for a node that could not be reached. */
  static final String UNREACHABLE = "unreachable";

  /** The result of a handshake. */
  sealed interface Result {}

  /** The session is open. {@code cluster} is the cluster name, or empty. */
  record Connected(Connection connection, long id, long no, String cluster) implements Result {}

  /** Another node is the leader. */
  record Redirected(Server leader) implements Result {}

  /** The node refused the client or was unreachable. */
  record Refused(String code, String text) implements Result {}

  /** The session to resume, or 0 for a new one. */
  final long session;

  private final Loop loop;
  private final Limits limits;
  private final Credentials credentials;
  private final Consumer<Result> onDone;
  private final Runnable onAlive;
  private final Connection connection;
  private final Loop.Timer question;
  private Loop.Timer deadline;
  private boolean lives;

  Handshake(Context context, Server server, long session, Consumer<Result> onDone, Runnable onAlive) {
    this.session = session;
    loop = context.loop();
    limits = context.limits();
    credentials = context.credentials();
    this.onDone = onDone;
    this.onAlive = onAlive;
    connection = new Connection(loop, server, credentials, context.clusterInfo(), this::take, this::unreachable);
    question = loop.after(limits.besideMs(), () -> connection.send(Message.PING));
    deadline = loop.after(limits.greetingMs(), this::check);
    Message hello = Message.of(Message.CLIENT_CONNECT_REQUEST).with("watch", true);
    connection.send(session == 0 ? hello : hello.with("request", Message.request(session, 0)));
  }

  /** Calls back when the TLS handshake has succeeded or failed. */
  void whenSecure(Runnable action) {
    connection.whenSecure(action);
  }

  void giveUp() {
    stopTimers();
    connection.drop();
  }

  private void stopTimers() {
    question.cancel();
    deadline.cancel();
  }

  private void settle(Result greeting) {
    if (greeting instanceof Connected) stopTimers();
    else giveUp();
    // Synchronous, so that later messages in the same chunk reach the new owner.
    onDone.accept(greeting);
  }

  private void unreachable(String text) {
    settle(new Refused(UNREACHABLE, text));
  }

  private void take(Received message) {
    if (message.isPong()) {
      lives = true;
      onAlive.run();
      return;
    }
    switch (message.type()) {
      case Message.CLIENT_CONN -> settle(
          message.id() == 0
              ? new Refused(UNREACHABLE, "ClientConn without request.id")
              : new Connected(
                  connection, message.id(), message.no(), message.cluster()));
      case Message.CLIENT_REDIRECT -> settle(
          message.leader() == null
              ? new Refused("no-leader", "the redirect contains no leader address")
              : new Redirected(message.leader()));
      case Message.ERROR -> {
        String code = message.code();
        settle(new Refused(code, Credentials.advise(code, message.text(), credentials)));
      }
      default -> {} // other messages are ignored
    }
  }

  private void check() {
    if (!lives) {
      unreachable("no response within " + Math.round(limits.greetingMs()) + " ms");
      return;
    }
    lives = false;
    connection.send(Message.PING);
    deadline = loop.after(limits.greetingMs(), this::check);
  }
}
