package paxosd;

import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import paxosd.wire.Message;

/** The alarms and calls that an application requested while handling one value. */
final class PendingActions {
  /** A node rejects a response with more alarms and calls, or with a longer line. */
  private static final int MAX_ACTIONS = 256;
  /** The rest of the line is for the other fields, and for an error in place of the value. */
  private static final long MAX_ACTION_BYTES = lineLimit() - 512;
  private static final String ACTION_LIMIT = "one response can have at most " + MAX_ACTIONS + " alarms and calls, of "
      + MAX_ACTION_BYTES + " bytes together with its value";

  /**
   * An alarm or call does not fit into the response. If the handler does not catch this, the request fails
   * and its earlier alarms and calls remain in effect.
   */
  static final class LimitException extends IllegalStateException {
    private static final long serialVersionUID = 1;

    LimitException(String limit) {
      super(limit);
    }
  }

  private final List<Message> later = new ArrayList<>(0);
  private final List<Message> call = new ArrayList<>(0);
  private long bytes;

  /** Returns the node's line limit: PAXOS_MAX_LINE_BYTES if it is a positive integer, or else the default. */
  private static long lineLimit() {
    String text = System.getenv("PAXOS_MAX_LINE_BYTES");
    return text != null && text.matches("0*[1-9][0-9]{0,17}") ? Long.parseLong(text) : 1_310_720;
  }

  void later(String value, Instant at) {
    add(later, value, new Message().with("value", Objects.requireNonNull(value)).with("at_ms", milliseconds(at)));
  }

  void call(String name, String value, Instant until) {
    Message action = new Message().with("name", Objects.requireNonNull(name));
    add(call, value, action.with("value", Objects.requireNonNull(value)).with("until_ms", milliseconds(until)));
  }

  private void add(List<Message> actions, String value, Message action) {
    if (Client.costOf(value) > Client.MAX_VALUE_COST) {
      throw new LimitException("the value of an alarm or call can have a size of at most " + Client.MAX_VALUE_COST);
    }
    int size = action.toLine().length;
    if (later.size() + call.size() == MAX_ACTIONS || bytes + size > MAX_ACTION_BYTES) {
      throw new LimitException(ACTION_LIMIT);
    }
    bytes += size;
    actions.add(action);
  }

  /**
   * Converts a time for the wire, rounding up so that nothing fires early. Only null yields 0, which means no
   * time. The result is at most the largest integer that a message can carry.
   */
  private static long milliseconds(Instant at) {
    if (at == null) return 0;
    if (at.isAfter(Instant.ofEpochMilli(Message.MAX_NUMBER))) return Message.MAX_NUMBER;
    return at.isBefore(Instant.EPOCH) ? 1 : Math.max(1, at.plusNanos(999_999).toEpochMilli());
  }

  /** Returns the response's value, or an error if it would make the node reject the alarms and calls. */
  String fit(String value) {
    boolean isTooLong = bytes > 0 && bytes + new Message().with("value", value).toLine().length > MAX_ACTION_BYTES;
    return isTooLong ? "error: " + ACTION_LIMIT : value;
  }

  void addTo(Message answer) {
    answer.with("later", later).with("call", call);
  }
}
