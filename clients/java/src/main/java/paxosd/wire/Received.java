package paxosd.wire;

import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;

/**
 * A decoded message, flattened. Absent fields have their zero value.
 *
 * @param read marks a read-only request or its response
 * @param watch the response is sent again whenever it changes
 * @param save in a LogResponse without an entry: the path of the snapshot to save
 * @param load likewise, the path of the snapshot to load
 * @param commit likewise, the token to commit
 * @param leaderHost in a ClientRedirect: the leader's IP address, if {@code leaderAddress} is a host name
 * @param members in a ClientConn: the member addresses, if they have changed
 * @param cluster in a ClientConn: the cluster name
 * @param time in a LogResponse: the time at which the value was logged, in milliseconds since the Unix epoch
 * @param later marks an alarm or a call result
 * @param called the name of a completed call, which also has an outcome and an output
 */
public record Received(
    int type,
    long id,
    long no,
    boolean noset,
    long entry,
    String value,
    boolean read,
    boolean watch,
    String save,
    String load,
    String commit,
    String error,
    String leaderAddress,
    String leaderPort,
    String leaderHost,
    String members,
    String cluster,
    long time,
    boolean later,
    String called,
    String outcome,
    String answer) {

  /** Maximum length of a line from a node. A longer line is a protocol error. */
  public static final int MAX_LINE_BYTES = 16 * 1024 * 1024;

  /** Decodes a line, which may contain several messages. */
  public static List<Received> fromLine(ByteBuffer line) throws ProtocolException {
    String text;
    try {
      text = StandardCharsets.UTF_8.newDecoder().decode(line).toString();
    } catch (CharacterCodingException error) {
      throw new ProtocolException("not UTF-8");
    }
    List<Received> messages = new ArrayList<>(1);
    for (Object value : Json.readAll(text)) messages.add(flatten(value));
    return messages;
  }

  private static Received flatten(Object value) throws ProtocolException {
    if (!(value instanceof Map<?, ?> fields)) throw new ProtocolException("a message must be an object");
    Object inner = fields.containsKey("request") ? fields.get("request") : Map.of();
    if (!(inner instanceof Map<?, ?> request)) throw new ProtocolException("request must be an object");
    return new Received(
        (int) Math.min(number(fields, "type"), Integer.MAX_VALUE),
        number(request, "id"),
        number(request, "no"),
        Boolean.TRUE.equals(request.get("noset")),
        number(fields.containsKey("entry") ? fields : request, "entry"),
        text(fields, "value"),
        Boolean.TRUE.equals(fields.get("read")),
        Boolean.TRUE.equals(fields.get("watch")),
        text(fields, "save"),
        text(fields, "load"),
        text(fields, "commit"),
        text(fields, "error"),
        text(fields, "leaderaddress"),
        text(fields, "leaderport"),
        text(fields, "leaderhost"),
        text(fields, "members"),
        text(fields, "cluster"),
        number(fields, "time_ms"),
        Boolean.TRUE.equals(fields.get("later")),
        text(fields, "called"),
        text(fields, "outcome"),
        text(fields, "answer"));
  }

  private static long number(Map<?, ?> fields, String name) throws ProtocolException {
    Object value = fields.containsKey(name) ? fields.get(name) : 0L;
    if (value instanceof Long number && number >= 0 && number <= Message.MAX_NUMBER) return number;
    throw new ProtocolException(name + " must be an integer from 0 to 2^53 - 1");
  }

  private static String text(Map<?, ?> fields, String name) throws ProtocolException {
    if (!fields.containsKey(name)) return "";
    if (fields.get(name) instanceof String text) return text;
    throw new ProtocolException(name + " must be a string");
  }

  /** Whether this is the response to {@link Message#PING}. */
  public boolean isPong() {
    return no == 0 && noset && entry == Message.MAX_NUMBER;
  }

  /** Returns the code of an Error, such as {@code no-leader}. */
  public String code() {
    int colon = error.indexOf(':');
    return (colon < 0 ? error : error.substring(0, colon)).strip();
  }

  /** Returns the text of an Error after its code. */
  public String text() {
    return error.substring(error.indexOf(':') + 1).strip();
  }

  /** Returns the target of a ClientRedirect, or null. */
  public Server leader() {
    return leaderAddress.isEmpty() ? null : Server.find(leaderAddress, leaderPort);
  }
}
