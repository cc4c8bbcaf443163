package paxosd;

/** The request was not executed and never will be. */
public final class DefiniteException extends RequestException {
  private static final long serialVersionUID = 1;

  DefiniteException(String code, String text, Asked asked) {
    super(code, text, asked);
  }

  @Override
  public Certainty certainty() {
    return Certainty.DEFINITE;
  }
}
