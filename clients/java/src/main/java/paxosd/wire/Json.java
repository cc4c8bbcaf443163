package paxosd.wire;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * Parses and writes JSON. Objects are {@code Map<String, Object>}, arrays are {@code List<Object>}, integers
 * are {@code Long}, and other numbers are {@code Double}.
 */
public final class Json {
  /** Bounds the recursion. No message is nested this deeply. */
  private static final int MAX_DEPTH = 200;

  private static final String HEX = "0123456789abcdef";

  private final String text;
  private int at;

  private Json(String text) {
    this.text = text;
  }

  /** Parses a text with exactly one value. */
  public static Object read(String text) throws ProtocolException {
    List<Object> values = readAll(text);
    if (values.size() != 1) throw new ProtocolException("there is not one value, but " + values.size());
    return values.get(0);
  }

  /** Parses a sequence of values. */
  public static List<Object> readAll(String text) throws ProtocolException {
    Json reader = new Json(text);
    List<Object> values = new ArrayList<>(1);
    for (reader.skipSpace(); reader.at < text.length(); reader.skipSpace()) values.add(reader.value(0));
    return values;
  }

  /** Parses an object whose members are all strings. Returns null for any other text. */
  public static Map<String, String> readStrings(String text) {
    Json reader = new Json(text);
    Map<String, String> members = new LinkedHashMap<>();
    try {
      reader.skipSpace();
      reader.expect('{');
      reader.skipSpace();
      if (!reader.take('}')) {
        do members.put(reader.name(), reader.string());
        while (reader.takeNext(','));
        reader.expect('}');
      }
      reader.skipSpace();
      return reader.at == text.length() ? members : null;
    } catch (ProtocolException error) {
      return null;
    }
  }

  private Object value(int depth) throws ProtocolException {
    if (depth > MAX_DEPTH) throw wrong("too deep");
    return switch (peek()) {
      case '{' -> object(depth);
      case '[' -> array(depth);
      case '"' -> string();
      case 't' -> word("true", true);
      case 'f' -> word("false", false);
      case 'n' -> word("null", null);
      default -> number();
    };
  }

  private Map<String, Object> object(int depth) throws ProtocolException {
    Map<String, Object> members = new LinkedHashMap<>();
    at++;
    skipSpace();
    if (take('}')) return members;
    do members.put(name(), value(depth + 1));
    while (takeNext(','));
    expect('}');
    return members;
  }

  /** Parses a member name and its colon. */
  private String name() throws ProtocolException {
    skipSpace();
    String name = string();
    skipSpace();
    expect(':');
    skipSpace();
    return name;
  }

  private boolean takeNext(char wanted) {
    skipSpace();
    return take(wanted);
  }

  private List<Object> array(int depth) throws ProtocolException {
    List<Object> items = new ArrayList<>();
    at++;
    skipSpace();
    if (take(']')) return items;
    do {
      skipSpace();
      items.add(value(depth + 1));
    } while (takeNext(','));
    expect(']');
    return items;
  }

  private Object word(String word, Object value) throws ProtocolException {
    if (!text.startsWith(word, at)) throw wrong("no value");
    at += word.length();
    return value;
  }

  private Object number() throws ProtocolException {
    int start = at;
    take('-');
    // JSON allows no leading zeros.
    if (!take('0')) digits();
    boolean isWhole = true;
    if (take('.')) {
      digits();
      isWhole = false;
    }
    if (take('e') || take('E')) {
      if (!take('+')) take('-');
      digits();
      isWhole = false;
    }
    String number = text.substring(start, at);
    // Longer numbers exceed the protocol's range and may be rounded.
    return isWhole && number.length() <= 18 ? (Object) Long.valueOf(number) : Double.valueOf(number);
  }

  private void digits() throws ProtocolException {
    int start = at;
    while (at < text.length() && text.charAt(at) >= '0' && text.charAt(at) <= '9') at++;
    if (at == start) throw wrong("no digit");
  }

  private String string() throws ProtocolException {
    expect('"');
    int start = at;
    StringBuilder unescaped = null;
    while (true) {
      char character = peek();
      if (character < ' ') throw wrong("a control character in a string");
      if (character == '"') break;
      at++;
      if (character != '\\') continue;
      if (unescaped == null) unescaped = new StringBuilder();
      unescaped.append(text, start, at - 1).append(escape());
      start = at;
    }
    String end = text.substring(start, at++);
    return unescaped == null ? end : unescaped.append(end).toString();
  }

  private char escape() throws ProtocolException {
    char character = peek();
    at++;
    return switch (character) {
      case '"', '\\', '/' -> character;
      case 'b' -> '\b';
      case 'f' -> '\f';
      case 'n' -> '\n';
      case 'r' -> '\r';
      case 't' -> '\t';
      case 'u' -> unit();
      default -> throw wrong("an unknown escape");
    };
  }

  private char unit() throws ProtocolException {
    int unit = 0;
    for (int end = at + 4; at < end; at++) {
      int digit = peek() < 128 ? Character.digit(peek(), 16) : -1;
      if (digit < 0) throw wrong("no hexadecimal digit");
      unit = unit * 16 + digit;
    }
    return (char) unit;
  }

  private char peek() throws ProtocolException {
    if (at >= text.length()) throw wrong("unexpected end");
    return text.charAt(at);
  }

  private boolean take(char wanted) {
    if (at >= text.length() || text.charAt(at) != wanted) return false;
    at++;
    return true;
  }

  private void expect(char wanted) throws ProtocolException {
    if (!take(wanted)) throw wrong("'" + wanted + "' is missing");
  }

  private void skipSpace() {
    while (at < text.length() && " \t\r\n".indexOf(text.charAt(at)) >= 0) at++;
  }

  private ProtocolException wrong(String what) {
    return new ProtocolException("not JSON: " + what + " at character " + (at + 1));
  }

  /**
   * Encodes compact JSON like JSON.stringify, escaping only quotes, backslashes, control characters and lone
   * surrogates.
   */
  public static String write(Object value) {
    StringBuilder text = new StringBuilder();
    write(value, text);
    return text.toString();
  }

  private static void write(Object value, StringBuilder text) {
    if (value instanceof String string) quote(string, text);
    else if (value instanceof Map<?, ?> members) {
      text.append('{');
      members.forEach((name, member) -> {
        if (text.charAt(text.length() - 1) != '{') text.append(',');
        quote((String) name, text);
        write(member, text.append(':'));
      });
      text.append('}');
    } else if (value instanceof List<?> items) {
      text.append('[');
      for (Object item : items) {
        if (text.charAt(text.length() - 1) != '[') text.append(',');
        write(item, text);
      }
      text.append(']');
    } else text.append(value);
  }

  private static void quote(String string, StringBuilder text) {
    text.append('"');
    for (int i = 0; i < string.length(); i++) {
      char unit = string.charAt(i);
      int short_ = "\"\\\b\f\n\r\t".indexOf(unit);
      if (short_ >= 0) text.append('\\').append("\"\\bfnrt".charAt(short_));
      else if (Character.isHighSurrogate(unit)
          && i + 1 < string.length()
          && Character.isLowSurrogate(string.charAt(i + 1))) {
        text.append(unit).append(string.charAt(++i));
      } else if (unit < ' ' || Character.isSurrogate(unit)) {
        text.append("\\u");
        for (int shift = 12; shift >= 0; shift -= 4) text.append(HEX.charAt(unit >> shift & 15));
      } else text.append(unit);
    }
    text.append('"');
  }
}
