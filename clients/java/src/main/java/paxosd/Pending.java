package paxosd;

import java.util.ArrayList;
import java.util.List;
import paxosd.wire.Loop;
import paxosd.wire.Message;
import paxosd.wire.Received;

/** The state of a request from submission to response. */
final class Pending {
  /**
   * Longer values are large. A node reads no second large value from a connection until it has responded to
   * the first.
   */
  private static final int LARGE_LENGTH = 65_034;

  final String value;

  /** The entry to query, or null. */
  final Long entry;

  /** A read changes nothing, so its outcome is never unknown and it can be retried in any session. */
  final boolean isRead;

  /** The waiting callers. There are several if the outcome was requested while the request was pending. */
  private final List<AnswerFuture> futures = new ArrayList<>();

  /** The position in submission order. */
  long order;

  /** The timeout of the caller that submitted the request. */
  double timeoutMs = Double.POSITIVE_INFINITY;

  double deadlineMs = Double.POSITIVE_INFINITY;

  long id;
  long no;

  /** A retry of an earlier request, with a number below those of the current requests. */
  boolean isOld;

  /** Sent on the current connection and awaiting a response. */
  boolean isInFlight;

  /** An earlier attempt may have been executed, so the rejection of a later attempt is not definite. */
  boolean isInDoubt;

  /** The last error, or null. */
  Reason refusal;

  /** The retry backoff, while it runs. */
  private Loop.Timer pause;

  private int retries;

  /** An error code with a human-readable text. */
  record Reason(String code, String text) {}

  Pending(String value, Long entry, boolean isRead) {
    this.value = value;
    this.entry = entry;
    this.isRead = isRead;
  }

  boolean isLarge() {
    return value.length() > LARGE_LENGTH;
  }

  boolean isBackingOff() {
    return pause != null;
  }

  Message toMessage() {
    Message request = Message.request(id, no).with("value", value);
    if (entry != null) request.with("noset", true).with("entry", entry);
    return Message.of(Message.CLIENT_REQUEST).with("request", request).with("read", isRead);
  }

  void share(AnswerFuture future) {
    futures.add(future);
  }

  boolean isAskedBy(AnswerFuture future) {
    return futures.contains(future);
  }

  /** Removes one waiting caller. */
  void detach(AnswerFuture future) {
    futures.remove(future);
  }

  boolean hasNoCallers() {
    return futures.isEmpty();
  }

  void resolve(Received message) {
    Answer answer = new Answer(message.value(), message.entry(), id, no);
    for (AnswerFuture future : futures) future.settle(answer);
  }

  void reject(Certainty certainty, String code, String text) {
    for (AnswerFuture future : futures) future.settle(toException(certainty, code, text));
  }

  RequestException toException(Certainty certainty, String code, String text) {
    Certainty known = isRead && certainty == Certainty.UNKNOWN ? Certainty.DEFINITE : certainty;
    return known.toException(code, text, new Asked(id, no, value, entry));
  }

  void refused(String code, String text) {
    isInFlight = false;
    isInDoubt |= Certainty.of(code) != Certainty.DEFINITE && !isRead;
    refusal = new Reason(code, text);
  }

  /**
   * Records a lost connection. A request in flight may have arrived, and can be retried immediately on the
   * next connection.
   */
  void disconnected() {
    isInDoubt |= isInFlight && !isRead;
    isInFlight = false;
    stopPause();
  }

  /** Resets the request for a new session. */
  void renumbered() {
    disconnected();
    id = no = 0;
    isOld = isInDoubt = false;
  }

  /** Schedules a retry after the backoff. */
  void retryLater(Loop loop, Runnable retry) {
    stopPause();
    pause = loop.after(Limits.pauseMs(retries++), () -> {
      pause = null;
      retry.run();
    });
  }

  void stopPause() {
    if (pause != null) pause.cancel();
    pause = null;
  }
}
