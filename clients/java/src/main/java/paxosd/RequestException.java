package paxosd;

/** A failed request. The subclass indicates whether it was executed. */
public abstract sealed class RequestException extends RuntimeException
    permits DefiniteException, UnknownOutcomeException, ExecutedException {
  private static final long serialVersionUID = 1;

  private final String code;
  private final Asked asked;

  RequestException(String code, String text, Asked asked) {
    super(text.isEmpty() ? code : code + ": " + text);
    this.code = code;
    this.asked = asked;
  }

  /**
   * Returns the error code. It comes from a node, or is {@code unreachable}, {@code closed}, {@code
   * cancelled}, {@code session-lost} or {@code timeout}.
   */
  public String code() {
    return code;
  }

  /** Returns the information needed to retry the request. */
  public Asked asked() {
    return asked;
  }

  /** Returns whether the request was executed, as far as that is known. */
  public abstract Certainty certainty();
}
