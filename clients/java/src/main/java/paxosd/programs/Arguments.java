package paxosd.programs;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import paxosd.wire.Message;

/**
 * The parsed command line of {@link KvClient}.
 *
 * @param options the options by name
 * @param servers null for {@code --help} and {@code --version}
 */
record Arguments(Map<String, String> options, String servers, List<String> words) {
  /** The pattern of an option's operand and the advice if it does not match. */
  private record Operand(String pattern, String advice) {}

  private static final String MILLISECONDS = "[1-9][0-9]{0,8}";

  /** Options that are also recognized after the servers, if their operand matches. */
  private static final Map<String, Operand> OPERANDS = Map.of(
      "--timeout-ms", new Operand(MILLISECONDS, "expected a positive number of milliseconds"),
      "--ask", new Operand("[1-9][0-9]{0,15}:[1-9][0-9]{0,15}", "expected ID:NO, as printed by an earlier kvclient"));

  private static final Map<String, Operand> FRONT_OPERANDS = Map.of(
      "--age-ms", new Operand("0|" + MILLISECONDS, "expected a number of milliseconds"),
      "--as", new Operand("(?s).*", "expected the path of a client file"));

  /** The operation and the key precede the value, which may look like an option. */
  private static final int WORDS_BEFORE_VALUE = 2;

  /** Parses a command line. Throws IllegalArgumentException with a usage message. */
  static Arguments parse(List<String> given) {
    Map<String, String> options = new HashMap<>();
    int at = 0;
    for (; at < given.size() && given.get(at).startsWith("-") && !given.get(at).equals("--"); at++) {
      String[] option = given.get(at).split("=", 2);
      if (List.of("-h", "--help", "-V", "--version").contains(option[0])) {
        return new Arguments(Map.of(option[0], ""), null, List.of());
      }
      boolean isSeparate = option.length == 1;
      if (isSeparate && at + 1 < given.size()) option = new String[] {option[0], given.get(++at)};
      take(options, option);
    }
    boolean isText = at < given.size() && given.get(at).equals("--");
    if (isText) at++;
    if (at >= given.size()) throw new IllegalArgumentException("no server given: specify at least one HOST:PORT or PORT");
    List<String> behind = given.subList(at + 1, given.size());
    List<String> found = new ArrayList<>();
    List<String> words = isText ? behind : splitWords(behind, found);
    for (int i = 0; i < found.size(); i += 2) take(options, found.get(i), found.get(i + 1));
    return new Arguments(options, given.get(at), words);
  }

  private static void take(Map<String, String> options, String... option) {
    Operand operand = OPERANDS.getOrDefault(option[0], FRONT_OPERANDS.get(option[0]));
    if (operand == null) throw new IllegalArgumentException("unknown option " + option[0]);
    if (option.length < 2 || !option[1].matches(operand.pattern())) {
      throw new IllegalArgumentException(option[0] + ": " + operand.advice());
    }
    options.put(option[0], option[1]);
  }

  /**
   * Separates {@code put k v --timeout-ms 100} into positional arguments and options. An option and its
   * operand must be two arguments, so that a script's {@code "$text"} is never mistaken for one. Nothing
   * after {@code --} is an option.
   */
  static List<String> splitWords(List<String> given, List<String> options) {
    List<String> words = new ArrayList<>();
    for (int i = 0; i < given.size(); i++) {
      String word = given.get(i);
      boolean isLast = i + 1 == given.size();
      if (word.equals("--") && !isLast && words.size() <= WORDS_BEFORE_VALUE) {
        words.addAll(given.subList(i + 1, given.size()));
        return words;
      }
      if (!isLast && OPERANDS.containsKey(word) && given.get(i + 1).matches(OPERANDS.get(word).pattern())) {
        options.addAll(List.of(word, given.get(++i)));
      } else words.add(word);
    }
    return words;
  }

  /** Returns the id and number given by {@code --ask}, or null. */
  long[] ask() {
    String option = options.get("--ask");
    if (option == null) return null;
    String[] numbers = option.split(":");
    long[] ask = {Long.parseLong(numbers[0]), Long.parseLong(numbers[1])};
    if (Math.max(ask[0], ask[1]) > Message.MAX_NUMBER) {
      throw new IllegalArgumentException("--ask: " + OPERANDS.get("--ask").advice());
    }
    return ask;
  }

  /** Returns the value of a time option, or {@code otherwise}. */
  int milliseconds(String option, int otherwise) {
    return Integer.parseInt(options.getOrDefault(option, "" + otherwise));
  }
}
