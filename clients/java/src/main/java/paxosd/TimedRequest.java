package paxosd;

import java.time.Instant;
import paxosd.wire.Received;

/**
 * The request of an application from {@link Application#withLater}. It can schedule alarms and calls, which
 * are discarded if the handler throws {@link AppException}.
 */
public final class TimedRequest {
  private final Received message;

  /** Null if nothing can be scheduled. */
  private PendingActions actions;

  TimedRequest(Received message, PendingActions actions) {
    this.message = message;
    this.actions = actions;
  }

  /** Returns the request for a handler that does not use time. */
  AppRequest untimed() {
    return new AppRequest(id(), no(), entry());
  }

  /** The session id. */
  public long id() {
    return message.id();
  }

  /** The request number. */
  public long no() {
    return message.no();
  }

  /** The log entry. For a read, every value below it has been applied. */
  public long entry() {
    return message.entry();
  }

  /**
   * The time at which the value was logged. It is the same on every node and in every replay, and never
   * decreases. For a read, it is the current time.
   */
  public Instant time() {
    return Instant.ofEpochMilli(message.time());
  }

  /** In the {@code later} handler: the name of the completed call, or {@code ""} for an alarm. */
  public String called() {
    return message.called();
  }

  /** The outcome of that call: {@code "done"}, {@code "refused"} or {@code "unknown"}. */
  public String outcome() {
    return message.outcome();
  }

  /** The output of that call. */
  public String answer() {
    return message.answer();
  }

  /**
   * Schedules an alarm that passes {@code value} to the {@code later} handler at the given time, or
   * immediately if that is in the past. An existing alarm with the same value is rescheduled.
   */
  public void later(String value, Instant at) {
    open().later(value, at);
  }

  /** Cancels the alarm with this value. */
  public void later(String value) {
    open().later(value, null);
  }

  /**
   * Makes the leader perform the call configured by {@code --call NAME=…} with {@code value}. The {@code
   * later} handler receives the result. After {@code until}, the outcome is unknown.
   */
  public void call(String name, String value, Instant until) {
    open().call(name, value, until);
  }

  /** Makes a call without a deadline. It is retried until it succeeds or is refused. */
  public void call(String name, String value) {
    open().call(name, value, null);
  }

  private PendingActions open() {
    if (actions != null) return actions;
    throw new IllegalStateException("later and call require a later handler and are allowed only "
        + "while a value is handled, not in a read or afterwards");
  }

  /** Called when the response is sent. Later alarms and calls would be lost, so they throw. */
  void close() {
    actions = null;
  }

  @Override
  public String toString() {
    return "TimedRequest[id=" + id() + ", no=" + no() + ", entry=" + entry() + ", time=" + time() + "]";
  }
}
