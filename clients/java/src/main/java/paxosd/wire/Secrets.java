package paxosd.wire;

import java.util.regex.Pattern;

/** Redacts secrets in messages. */
public final class Secrets {
  private static final Pattern SECRET = Pattern.compile("(px[kt]1)\\.[\\w.-]*");

  private Secrets() {}

  /** Redacts tokens and keys in an error message, leaving only their prefix. */
  public static String without(String text) {
    return SECRET.matcher(text).replaceAll("$1.…");
  }
}
