package paxosd;

/** The request was executed, but its response is unavailable. */
public final class ExecutedException extends RequestException {
  private static final long serialVersionUID = 1;

  ExecutedException(String code, String text, Asked asked) {
    super(code, text, asked);
  }

  @Override
  public Certainty certainty() {
    return Certainty.EXECUTED;
  }
}
