package paxosd;

/** The request may have been executed, or may still be. {@link Client#outcome} resolves this. */
public final class UnknownOutcomeException extends RequestException {
  private static final long serialVersionUID = 1;

  UnknownOutcomeException(String code, String text, Asked asked) {
    super(code, text, asked);
  }

  @Override
  public Certainty certainty() {
    return Certainty.UNKNOWN;
  }
}
