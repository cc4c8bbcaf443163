package paxosd.wire;

import java.io.IOException;

/** The peer violated the protocol. */
public final class ProtocolException extends IOException {
  private static final long serialVersionUID = 1;

  public ProtocolException(String message) {
    super(message);
  }
}
