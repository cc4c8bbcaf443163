package paxosd;

/** Thrown by a handler to reject a value. The response is {@code error: MESSAGE} on every node. */
public final class AppException extends RuntimeException {
  private static final long serialVersionUID = 1;

  public AppException(String message) {
    super(message);
  }
}
