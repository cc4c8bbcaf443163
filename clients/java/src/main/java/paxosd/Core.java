package paxosd;

import java.util.ArrayList;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.LinkedList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import paxosd.Handshake.Connected;
import paxosd.Pending.Reason;
import paxosd.wire.Connection;
import paxosd.wire.Loop;
import paxosd.wire.Message;
import paxosd.wire.Received;

/** The client state machine. It is confined to one event loop and needs no locks. */
final class Core implements LeaderFinder.Callbacks {
  static final Reason CLOSED = new Reason("closed", "the client was closed");
  static final Reason CANCELLED = new Reason("cancelled", "the request was cancelled");
  private static final Reason QUEUED = new Reason("overloaded", "the request was queued behind earlier requests");

  /**
   * Maximum distance of a new request number from the oldest unanswered one. Nodes retain the last 256 of a
   * session.
   */
  private static final int NUMBER_WINDOW = 128;

  /** Errors after which the request is retried on the same connection after a delay. */
  private static final Set<String> ASK_AGAIN = Set.of("overloaded", "too-many-requests", "timeout", "app-left");

  /** Errors that concern the node rather than the request. The request is retried on another node. */
  private static final Set<String> GO_ELSEWHERE =
      Set.of("no-leader", "leadership-lost", "stopping", "not-connected");

  /** Errors for a malformed request, which carry no request number. */
  private static final Set<String> UNREADABLE = Set.of("malformed", "line-too-long", "value-too-large");

  private final Context context;
  private final Loop loop;
  private final LeaderFinder finder;
  private final FollowerReads followerReads;
  private final Throttle throttle;
  private final LinkedList<Pending> waiting = new LinkedList<>();

  /** The number of requests submitted so far. */
  private long enqueued;

  private final Map<Long, Pending> numbered = new LinkedHashMap<>();

  /** Helper clients, each of which resolves an unknown outcome in an earlier session. */
  private final Set<Core> others = new HashSet<>();

  /** Called when no request is pending. */
  private Runnable onIdle = () -> {};

  /** Null before the first connection, and after a session was lost. */
  private volatile Session session;

  /** The session has ended. No new request is sent in it, but requests in flight may still complete. */
  private boolean isRetiring;

  private Connection connection;

  /** Null while there is no connection. */
  private FailureDetector detector;
  private boolean isClosed;

  Core(Context context, Session session) {
    this.context = context;
    this.session = session;
    loop = context.loop();
    finder = new LeaderFinder(context, this);
    followerReads = new FollowerReads(context);
    throttle = new Throttle(loop);
  }

  Session session() {
    return session;
  }

  void request(AnswerFuture future, String value, double timeoutMs) {
    enqueue(new Pending(value, null, false), future, timeoutMs);
  }

  /** A linearizable read. */
  void read(AnswerFuture future, String value, double timeoutMs) {
    if (readsOnly()) followerReads.readAlone(future, value, 0, timeoutMs);
    else enqueue(new Pending(value, null, true), future, timeoutMs);
  }

  /** Performs a follower read. If no server responds in time, the leader gets the remaining timeout. */
  void readFromFollower(AnswerFuture future, String value, double ageMs, double timeoutMs) {
    if (readsOnly()) {
      followerReads.readAlone(future, value, ageMs, timeoutMs);
      return;
    }
    double beganMs = loop.nowMs();
    followerReads.read(value, ageMs, context.limits().besideMs(), answer -> {
      if (answer != null) future.settle(answer);
      else if (!future.isDone()) read(future, value, Math.max(0, timeoutMs - loop.nowMs() + beganMs));
    });
  }

  private boolean readsOnly() {
    return context.credentials() != null && context.credentials().readsOnly();
  }

  void query(AnswerFuture future, long entry, double timeoutMs) {
    enqueue(new Pending("", entry, false), future, timeoutMs);
  }

  void askAgain(AnswerFuture future, Asked asked, double timeoutMs) {
    if (asked.entry() != null) query(future, asked.entry(), timeoutMs);
    else if (session == null || session.id() != asked.id()) askInItsSession(future, asked, timeoutMs);
    else if (numbered.containsKey(asked.no())) join(numbered.get(asked.no()), future, timeoutMs);
    else {
      Pending pending = new Pending(asked.value(), null, false);
      pending.isInDoubt = true;
      join(pending, future, timeoutMs);
      number(pending, asked.no());
      pump();
    }
  }

  private void askInItsSession(AnswerFuture future, Asked asked, double timeoutMs) {
    Core other = new Core(context, new Session(asked.id(), asked.no() + 1));
    other.onIdle = () -> {
      others.remove(other);
      other.close();
    };
    others.add(other);
    other.askAgain(future, asked, timeoutMs);
  }

  /** Handles the cancellation of a request by its caller. */
  void giveUp(AnswerFuture future) {
    if (!hasGivenUp(future)) {
      // It is a follower read, which has no effect.
      future.settle(new DefiniteException(CANCELLED.code(), CANCELLED.text(), new Asked(0, 0, "")));
    }
  }

  /** Returns whether the request was pending here. */
  private boolean hasGivenUp(AnswerFuture future) {
    for (Pending pending : all()) {
      if (!pending.isAskedBy(future)) continue;
      boolean isSent = pending.isInDoubt || pending.isInFlight;
      dismiss(pending, future, isSent ? Certainty.UNKNOWN : Certainty.DEFINITE, CANCELLED);
      return true;
    }
    for (Core other : List.copyOf(others)) if (other.hasGivenUp(future)) return true;
    return false;
  }

  /** Fails one caller of a request. When no caller remains, the request is discarded and frees its slot. */
  private void dismiss(Pending pending, AnswerFuture future, Certainty certainty, Reason reason) {
    pending.detach(future);
    future.settle(pending.toException(certainty, reason.code(), reason.text()));
    if (!pending.hasNoCallers()) return;
    forget(pending);
    settled();
  }

  void close() {
    if (isClosed) return;
    isClosed = true;
    for (Core other : List.copyOf(others)) other.close();
    finder.stop();
    followerReads.close();
    disconnect();
    rejectAll(CLOSED);
  }

  private List<Pending> all() {
    List<Pending> all = new ArrayList<>(numbered.values());
    all.addAll(waiting);
    return all;
  }

  private void rejectAll(Reason reason) {
    for (Pending pending : all()) {
      reject(pending, pending.isInDoubt ? Certainty.UNKNOWN : Certainty.DEFINITE, reason);
    }
  }

  /** Returns the reason why the client has no connection, or null. */
  String trouble() {
    Reason reason = connection == null ? finder.reason() : null;
    return reason == null ? null : reason.code() + ": " + reason.text();
  }

  private void enqueue(Pending pending, AnswerFuture future, double timeoutMs) {
    join(pending, future, timeoutMs);
    if (isClosed) {
      reject(pending, Certainty.DEFINITE, CLOSED);
      return;
    }
    pending.order = ++enqueued;
    pending.timeoutMs = timeoutMs;
    pending.deadlineMs = loop.nowMs() + timeoutMs;
    waiting.add(pending);
    pump();
  }

  /** Attaches a caller, with its own timeout, to a request. */
  private void join(Pending pending, AnswerFuture future, double timeoutMs) {
    pending.share(future);
    future.timer = loop.after(timeoutMs, () -> expire(pending, future, timeoutMs));
  }

  /** Sends all requests that are ready, connecting first if necessary. */
  private void pump() {
    if (isClosed) return;
    // A node drops the queued requests of a closed connection.
    if (throttle.hasAbandonedBacklog()) disconnect();
    if (connection == null) {
      if (isWaiting()) finder.start(null);
      return;
    }
    sendInOrder();
    if (waiting.isEmpty()) throttle.queueEmptied();
    watch();
  }

  /** Sends retries and then new requests. None overtakes a request that waits for its backoff. */
  private void sendInOrder() {
    for (Pending pending : numbered.values()) {
      if (pending.isBackingOff()) return;
      if (!pending.isInFlight) send(pending);
    }
    while (!waiting.isEmpty()) {
      Pending pending = waiting.peek();
      if (throttle.shouldShed(pending.timeoutMs, pending.deadlineMs)) {
        reject(pending, Certainty.DEFINITE, QUEUED);
        continue;
      }
      if (session == null || !mayNumber()) return;
      waiting.poll();
      number(pending, session.no());
      send(pending);
    }
  }

  private boolean mayNumber() {
    if (isRetiring || numbered.size() >= context.limits().maxInFlight()) return false;
    if (throttle.isFull(numbered.size())) return false;
    long oldest = session.no();
    // Only one large request may be in flight, because a ping would be queued behind a second one.
    boolean hasLarge = false;
    for (Pending pending : numbered.values()) {
      if (!pending.isOld) oldest = Math.min(oldest, pending.no);
      hasLarge |= pending.isLarge();
    }
    return session.no() < oldest + NUMBER_WINDOW && !(hasLarge && waiting.peek().isLarge());
  }

  private void number(Pending pending, long no) {
    pending.id = session.id();
    pending.no = no;
    pending.isOld = no < session.no();
    session = new Session(session.id(), Math.max(session.no(), no + 1));
    numbered.put(no, pending);
  }

  private void send(Pending pending) {
    pending.isInFlight = true;
    connection.send(pending.toMessage());
  }

  /** Runs the failure detector while requests are in flight. The node may be suspended or partitioned. */
  private void watch() {
    if (detector == null) return;
    boolean isBusy = numbered.values().stream().anyMatch(pending -> pending.isInFlight);
    throttle.setBusy(isBusy);
    if (isBusy) detector.begin();
    else detector.end();
  }

  @Override
  public long sessionId() {
    return session == null ? 0 : session.id();
  }

  @Override
  public boolean isWaiting() {
    return !numbered.isEmpty() || !waiting.isEmpty();
  }

  @Override
  public void onBarred(Reason reason) {
    rejectAll(reason);
    settled();
  }

  @Override
  public void onFound(Connected greeting, long asked) {
    // Any previous connection has been unresponsive for too long.
    disconnect();
    if (asked > 0 && greeting.id() != asked) {
      onSessionOver("session-lost", "the node assigned session " + greeting.id() + " instead of " + asked);
    }
    session = new Session(greeting.id(), Math.max(greeting.no(), session == null ? 1 : session.no()));
    connection = greeting.connection();
    detector = new FailureDetector(loop, context.limits(), new Watch(connection));
    connection.listen(this::take, reason -> lost(Handshake.UNREACHABLE, reason));
    pump();
  }

  /** Reactions to an unresponsive leader. */
  private final class Watch implements FailureDetector.Acts {
    private final Connection stream;

    Watch(Connection stream) {
      this.stream = stream;
    }

    @Override
    public void ask() {
      stream.send(Message.PING);
    }

    @Override
    public void doubt() {
      finder.start(stream.server());
    }

    @Override
    public void trust() {
      finder.stop();
    }

    @Override
    public void giveUp() {
      lost(Handshake.UNREACHABLE, "no response for " + Math.round(context.limits().silenceMs()) + " ms");
    }
  }

  private void take(Received message) {
    if (detector != null) detector.record(message.isPong());
    if (message.isPong()) return;
    switch (message.type()) {
      case Message.CLIENT_RESPONSE -> answered(message);
      case Message.ERROR -> refused(message);
      case Message.CLIENT_REDIRECT -> {
        if (message.leader() != null) finder.prefer(message.leader());
        lost(Handshake.UNREACHABLE, "the node is no longer the leader");
      }
      default -> {} // other messages are ignored
    }
  }

  private void answered(Received message) {
    Pending pending = find(message);
    throttle.responded(pending == null);
    if (pending == null) return;
    finder.succeeded();
    forget(pending);
    pending.resolve(message);
    settled();
  }

  /**
   * Finds the request that a message refers to. A query response may carry the number of the request that it
   * found.
   */
  private Pending find(Received message) {
    if (isForeign(message)) return findQuery(message);
    Pending pending = numbered.get(message.no());
    if (pending != null && pending.isInFlight && (pending.entry != null) == message.noset()) return pending;
    return message.noset() ? findQuery(message) : null;
  }

  private boolean isForeign(Received message) {
    return message.id() > 0 && message.id() != sessionId();
  }

  private Pending findQuery(Received message) {
    return numbered.values().stream()
        .filter(one -> one.isInFlight && one.entry != null && one.entry == message.entry())
        .findFirst().orElse(null);
  }

  private void refused(Received message) {
    String code = message.code();
    Pending pending = message.no() > 0 ? numbered.get(message.no()) : onlyOneInFlight(code);
    if (pending == null || isForeign(message)) {
      if (message.no() == 0) connectionRefused(code, message.text());
      return;
    }
    boolean wasSentOnce = !pending.isInDoubt;
    pending.refused(code, message.text());
    if (GO_ELSEWHERE.contains(code)) {
      lost(code, message.text());
      return;
    }
    if (ASK_AGAIN.contains(code)) {
      pending.retryLater(loop, this::pump);
      watch();
      return;
    }
    isRetiring |= LeaderFinder.SESSION_OVER.contains(code);
    // An expired session executes nothing, so a request that was sent only once can move to the next session.
    boolean goesOn = pending.isRead || (wasSentOnce && !code.equals("session-taken-over"));
    if (LeaderFinder.SESSION_OVER.contains(code) && goesOn) takeBack(pending);
    else reject(pending, Certainty.after(pending.isInDoubt, code), pending.refusal);
    settled();
  }

  /** Requeues a request for the next session, ahead of all requests that were submitted after it. */
  private void takeBack(Pending pending) {
    numbered.remove(pending.no);
    pending.renumbered();
    int place = 0;
    while (place < waiting.size() && waiting.get(place).order < pending.order) place++;
    waiting.add(place, pending);
  }

  /** The error for a malformed request is unambiguous if only one request is in flight. */
  private Pending onlyOneInFlight(String code) {
    if (!UNREADABLE.contains(code)) return null;
    List<Pending> inFlight = numbered.values().stream().filter(pending -> pending.isInFlight).toList();
    return inFlight.size() == 1 ? inFlight.get(0) : null;
  }

  private void connectionRefused(String code, String text) {
    // If one node is known under two addresses, this client's own later handshake may have taken the session
    // over.
    boolean isOwnDoing = code.equals("session-taken-over") && finder.hasRivals();
    if (connection != null) finder.note(connection.server(), code, text);
    disconnect();
    if (LeaderFinder.SESSION_OVER.contains(code) && !isOwnDoing) onSessionOver(code, text);
    pump();
  }

  /** Drops the connection. Its requests are retried on another node. */
  private void lost(String code, String text) {
    if (connection != null) finder.note(connection.server(), code, text);
    disconnect();
    pump();
  }

  private void disconnect() {
    if (detector != null) detector.end();
    detector = null;
    if (connection != null) connection.drop();
    connection = null;
    throttle.disconnected();
    for (Pending pending : numbered.values()) pending.disconnected();
  }

  /**
   * Fails the requests that may have been executed in the lost session. The others move to the next session.
   */
  @Override
  public void onSessionOver(String code, String text) {
    session = null;
    isRetiring = false;
    List<Pending> unsent = new ArrayList<>();
    for (Pending pending : List.copyOf(numbered.values())) {
      if (pending.isInDoubt && pending.entry == null) reject(pending, Certainty.UNKNOWN, new Reason(code, text));
      else unsent.add(0, pending);
    }
    numbered.clear();
    for (Pending pending : unsent) {
      pending.renumbered();
      waiting.addFirst(pending);
    }
  }

  private void settled() {
    if (isRetiring && numbered.isEmpty()) {
      disconnect();
      session = null;
      isRetiring = false;
    }
    if (!isWaiting()) onIdle.run();
    pump();
  }

  private void forget(Pending pending) {
    pending.stopPause();
    numbered.remove(pending.no, pending);
    if (pending.no == 0) waiting.remove(pending);
  }

  private void reject(Pending pending, Certainty certainty, Reason reason) {
    forget(pending);
    pending.reject(certainty, reason.code(), reason.text());
  }

  private void expire(Pending pending, AnswerFuture future, double limitMs) {
    // Without a connection, the queue shows an outage and not an overload.
    throttle.timedOut(limitMs, pending.isInFlight, connection == null ? 0 : waiting.size());
    if (pending.isInDoubt || pending.isInFlight) {
      String trouble = trouble();
      String text = "no response within " + Math.round(limitMs) + " ms" + (trouble == null ? "" : "; " + trouble);
      dismiss(pending, future, Certainty.UNKNOWN, new Reason("timeout", text));
    } else {
      Reason why = whyUnsent(pending);
      String text = why.text() + " (timed out after " + Math.round(limitMs) + " ms)";
      dismiss(pending, future, Certainty.DEFINITE, new Reason(why.code(), text));
    }
  }

  private Reason whyUnsent(Pending pending) {
    if (pending.refusal != null) return pending.refusal;
    if (connection != null) return QUEUED;
    Reason reason = finder.reason();
    return reason == null ? new Reason(Handshake.UNREACHABLE, "no server responded") : reason;
  }
}
