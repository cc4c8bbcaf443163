package paxosd;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import paxosd.Handshake.Connected;
import paxosd.Handshake.Result;
import paxosd.Handshake.Redirected;
import paxosd.Handshake.Refused;
import paxosd.Pending.Reason;
import paxosd.wire.Credentials;
import paxosd.wire.Loop;
import paxosd.wire.Server;
import paxosd.wire.HandshakeLimiter;

/**
 * Finds the leader. It tries the servers in turn and moves on when one refuses. If a server does not respond
 * within the hedge delay, the next is tried concurrently, and the first completed handshake wins.
 */
final class LeaderFinder {
  /**
   * Maximum consecutive redirects. Beyond it, the nodes are assumed to redirect in a loop and the next server
   * is tried.
   */
  private static final int MAX_REDIRECTS = 8;

  /** Delay before the next attempt when a redirect points to an unresponsive leader. */
  private static final double ELECTION_PAUSE_MS = 100;

  /** The error code for a missing or invalid token. */
  static final String NOT_ALLOWED = "not-allowed";

  /** Error codes that end a session. */
  static final Set<String> SESSION_OVER = Set.of("no-such-session", "session-expired", "session-taken-over");

  /** Callbacks into the client that needs the leader. */
  interface Callbacks {
    /** The session to resume, or 0 for a new one. */
    long sessionId();

    /** Whether any request still needs a leader. */
    boolean isWaiting();

    /** A node has resumed the requested session or opened a new one. */
    void onFound(Connected greeting, long asked);

    /** Every known server has denied access. */
    void onBarred(Reason reason);

    /** The session cannot be resumed. */
    void onSessionOver(String code, String text);
  }

  private final Context context;
  private final Callbacks callbacks;

  /** Attempts since the last response. Determines the backoff. */
  private int attempts;
  private int turn;
  private int redirects;

  /** The server to try first: the target of a redirect, or the node that refused the session. */
  private Server next;

  private final Map<Server, Handshake> asking = new LinkedHashMap<>();

  /** The last failure of each server since the last successful connection. */
  private final Map<Server, Reason> failures = new LinkedHashMap<>();

  private boolean isRunning;

  /** The start time of this search. */
  private double beganMs;

  /** The connected but unresponsive node. It is not tried again, even if other nodes redirect to it. */
  private Server suspect;

  private Loop.Timer timer;

  /** Waiting for the handshake limiter. */
  private boolean isInQueue;

  /** Until this time, an abandoned handshake of this client may still take over its session. */
  private double rivalsUntilMs = Double.NEGATIVE_INFINITY;

  LeaderFinder(Context context, Callbacks callbacks) {
    this.context = context;
    this.callbacks = callbacks;
  }

  /**
   * Starts or continues the search. {@code beside} is the server of an existing connection that may be dead,
   * or null.
   */
  void start(Server beside) {
    if (isRunning && Objects.equals(suspect, beside)) return;
    if (!isRunning) {
      redirects = 0;
      beganMs = context.loop().nowMs();
    }
    isRunning = true;
    suspect = beside;
    proceed(0);
  }

  /** Stops the search and aborts its handshakes. */
  void stop() {
    isRunning = false;
    stopTimer();
    if (asksForSession()) rivalsUntilMs = context.loop().nowMs() + context.limits().greetingMs();
    for (Handshake hello : asking.values()) hello.giveUp();
    asking.clear();
  }

  /** Resets the backoff after a successful request. */
  void succeeded() {
    attempts = 0;
  }

  /** Tries the given leader first. */
  void prefer(Server leader) {
    next = leader;
  }

  void note(Server server, String code, String text) {
    failures.put(server, new Reason(code, text));
  }

  /** Whether this client may have taken over its own session by contacting one node under two addresses. */
  boolean hasRivals() {
    return asksForSession() || context.loop().nowMs() < rivalsUntilMs;
  }

  private boolean asksForSession() {
    return asking.values().stream().anyMatch(hello -> hello.session > 0);
  }

  /**
   * Returns why no leader was found, or null if no attempt has failed. Errors from nodes come before
   * connection failures.
   */
  Reason reason() {
    List<Map.Entry<Server, Reason>> all = new ArrayList<>(failures.entrySet());
    if (all.isEmpty()) return null;
    all.sort((a, b) -> Boolean.compare(isUnreachable(a.getValue()), isUnreachable(b.getValue())));
    List<String> texts = all.stream().map(one -> one.getKey() + ": " + one.getValue().text()).toList();
    return new Reason(all.get(0).getValue().code(), String.join("; ", texts));
  }

  private static boolean isUnreachable(Reason reason) {
    return reason.code().equals(Handshake.UNREACHABLE);
  }

  private void stopTimer() {
    if (timer != null) timer.cancel();
    timer = null;
  }

  /** Tries the next server after the backoff, but no sooner than {@code leastMs}. */
  private void proceed(double leastMs) {
    stopTimer();
    if (!isRunning) return;
    if (!callbacks.isWaiting()) {
      isRunning = false;
      return;
    }
    double waitMs = Math.max(leastMs, Limits.pauseMs(attempts - context.clusterInfo().withAlternates(context.servers()).size()));
    if (waitMs > 0) timer = context.loop().after(waitMs, this::ask);
    else ask();
  }

  private void ask() {
    if (context.credentials() == null) greet(() -> {});
    else if (!isInQueue) {
      isInQueue = true;
      HandshakeLimiter.next(context.loop(), turn -> {
        isInQueue = false;
        greet(turn::end);
      });
    }
  }

  /** Calls {@code onSecure} when the TLS handshake has succeeded or failed. */
  private void greet(Runnable onSecure) {
    Server server = isRunning ? choose() : null;
    if (server == null) {
      onSecure.run();
      return; // every server has a handshake in progress
    }
    attempts++;
    long session = callbacks.sessionId();
    timer = context.loop().after(context.limits().besideMs(), () -> proceed(0));
    Runnable onAlive = () -> note(server, "no-leader", "the node is up but knows no leader");
    Handshake hello = new Handshake(context, server, session, greeting -> take(server, session, greeting), onAlive);
    asking.put(server, hello);
    hello.whenSecure(onSecure);
  }

  /** Returns the preferred server, or else the next one that has no handshake in progress. */
  private Server choose() {
    Server named = next;
    next = null;
    if (named != null && isFree(named)) return named;
    Credentials credentials = context.credentials();
    Server told = credentials == null ? null : credentials.leaderSince(beganMs);
    if (servers().contains(told) && !failures.containsKey(told) && isFree(told)) return told;
    List<Server> all = context.clusterInfo().withAlternates(context.servers());
    for (int i = 0; i < all.size(); i++) {
      Server server = all.get(turn++ % all.size());
      if (isFree(server)) return server;
    }
    return null;
  }

  private boolean isFree(Server server) {
    return !server.equals(suspect) && !asking.containsKey(server);
  }

  private void take(Server server, long session, Result greeting) {
    asking.remove(server);
    if (greeting instanceof Connected connected) found(server, connected, session);
    else if (greeting instanceof Redirected redirected) redirect(server, redirected.leader());
    else if (greeting instanceof Refused refused) refused(server, session, refused);
  }

  private void found(Server server, Connected greeting, long session) {
    stop();
    failures.clear();
    if (!greeting.cluster().isEmpty()) context.clusterInfo().cluster = greeting.cluster();
    if (context.credentials() != null) context.credentials().tell(server, context.loop().nowMs());
    callbacks.onFound(greeting, session);
  }

  private void refused(Server server, long session, Refused refusal) {
    note(server, refusal.code(), refusal.text());
    if (refusal.code().equals(NOT_ALLOWED) && isBarred()) {
      // Fails the waiting requests and forgets the cluster name. A later request may be authorized, or reach
      // a replacement cluster.
      context.clusterInfo().cluster = "";
      Reason reason = reason();
      stop();
      failures.clear();
      callbacks.onBarred(reason);
      return;
    }
    // While the old connection may be alive, another node cannot end the session: a deposed leader may not
    // know it.
    if (session > 0 && SESSION_OVER.contains(refusal.code()) && suspect == null) {
      stop();
      isRunning = true;
      callbacks.onSessionOver(refusal.code(), refusal.text());
      next = server;
    }
    proceed(0);
  }

  /** The configured servers and the members discovered since. */
  private List<Server> servers() {
    return context.clusterInfo().withMembers(context.servers());
  }

  private boolean isBarred() {
    return servers().stream().allMatch(one -> failures.containsKey(one) && failures.get(one).code().equals(NOT_ALLOWED));
  }

  private void redirect(Server server, Server leader) {
    redirects++;
    if (redirects % MAX_REDIRECTS == 0) {
      note(server, Handshake.UNREACHABLE, redirects + " redirects in a row");
      proceed(0);
    } else if (isFree(leader)) {
      next = leader;
      proceed(0);
    } else proceed(ELECTION_PAUSE_MS); // the redirect target is unresponsive; an election may follow
  }
}
