package paxosd;

import java.util.Map;

/** The outcome of a failed request. */
public enum Certainty {
  /** It was not executed and never will be. */
  DEFINITE,
  /** It may have been executed, or may still be. {@link Client#outcome} resolves this. */
  UNKNOWN,
  /** It was executed, but its response is unavailable. */
  EXECUTED;

  /** The certainty of each error code that a node sends. */
  private static final Map<String, Certainty> BY_CODE = Map.ofEntries(
      Map.entry("malformed", DEFINITE),
      Map.entry("line-too-long", DEFINITE),
      Map.entry("not-allowed", DEFINITE),
      Map.entry("not-connected", DEFINITE),
      Map.entry("foreign-id", DEFINITE),
      Map.entry("value-too-large", DEFINITE),
      Map.entry("too-many-requests", DEFINITE),
      Map.entry("too-many-connections", DEFINITE),
      Map.entry("overloaded", DEFINITE),
      Map.entry("no-leader", DEFINITE),
      Map.entry("no-such-session", DEFINITE),
      Map.entry("number-reused", DEFINITE),
      Map.entry("idle", DEFINITE),
      Map.entry("change-refused", DEFINITE),
      Map.entry("skipped", DEFINITE),
      Map.entry("session-expired", UNKNOWN),
      Map.entry("session-taken-over", UNKNOWN),
      Map.entry("leadership-lost", UNKNOWN),
      Map.entry("timeout", UNKNOWN),
      Map.entry("app-left", UNKNOWN),
      Map.entry("not-known-chosen", UNKNOWN),
      Map.entry("compacted", UNKNOWN),
      Map.entry("stopping", UNKNOWN),
      Map.entry("answer-too-large", EXECUTED),
      Map.entry("answer-forgotten", EXECUTED));

  /** Returns the certainty of an error code from a node. An unlisted code is treated as unknown. */
  public static Certainty of(String code) {
    return BY_CODE.getOrDefault(code, UNKNOWN);
  }

  /**
   * Returns the certainty of an error for a request that may have been sent before. A definite error applies
   * only to the last attempt, unless another value has used the number or the entry was skipped, which rules
   * out all attempts.
   */
  static Certainty after(boolean doubt, String code) {
    Certainty certainty = of(code);
    boolean isFinal = code.equals("number-reused") || code.equals("skipped");
    return certainty == DEFINITE && doubt && !isFinal ? UNKNOWN : certainty;
  }

  RequestException toException(String code, String text, Asked asked) {
    return switch (this) {
      case DEFINITE -> new DefiniteException(code, text, asked);
      case UNKNOWN -> new UnknownOutcomeException(code, text, asked);
      case EXECUTED -> new ExecutedException(code, text, asked);
    };
  }
}
