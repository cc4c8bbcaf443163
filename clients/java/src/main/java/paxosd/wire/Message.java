package paxosd.wire;

import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** A builder for an outgoing message. Zero values are omitted. */
public final class Message {
  public static final int CLIENT_REQUEST = 7;
  public static final int CLIENT_RESPONSE = 8;
  public static final int CLIENT_REDIRECT = 9;
  public static final int CLIENT_CONN = 10;
  public static final int CLIENT_CONNECT_REQUEST = 11;
  public static final int LOG_RESPONSE = 12;
  public static final int CLIENT_APP = 13;
  public static final int APP_RESPONSE = 14;
  public static final int ERROR = 16;

  /** The largest integer that every language can represent exactly. */
  public static final long MAX_NUMBER = (1L << 53) - 1;

  /**
   * A query for an entry that cannot exist. Any node rejects it immediately, which shows that it is alive.
   */
  public static final Message PING =
      of(CLIENT_REQUEST).with("request", new Message().with("noset", true).with("entry", MAX_NUMBER));

  private final Map<String, Object> fields = new LinkedHashMap<>();

  /** Starts a message of the given type. */
  public static Message of(int type) {
    return new Message().with("type", type);
  }

  /** Starts the {@code request} field with a session id and a request number. */
  public static Message request(long id, long no) {
    return new Message().with("id", id).with("no", no);
  }

  /** Adds a field. */
  public Message with(String name, Object value) {
    if (value instanceof Message inner) fields.put(name, inner.fields);
    else if (value instanceof List<?> all) return withAll(name, all);
    else if (!isZero(value)) fields.put(name, value);
    return this;
  }

  private Message withAll(String name, List<?> messages) {
    List<Object> inner = new ArrayList<>();
    for (Object message : messages) inner.add(((Message) message).fields);
    if (!inner.isEmpty()) fields.put(name, inner);
    return this;
  }

  private static boolean isZero(Object value) {
    return value instanceof Number number
        ? number.longValue() == 0
        : value == null || value.equals("") || value.equals(false);
  }

  /** Returns a copy with the sender's token and the cluster name. */
  Message withSender(String token, String cluster) {
    Message message = new Message();
    message.fields.putAll(fields);
    return message.with("token", token).with("cluster", cluster);
  }

  /** Encodes the message as one line of JSON, including the newline. */
  public byte[] toLine() {
    return (Json.write(fields) + "\n").getBytes(StandardCharsets.UTF_8);
  }
}
