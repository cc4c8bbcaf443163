package paxosd.wire;

import java.io.EOFException;
import java.io.IOException;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLEngineResult;
import javax.net.ssl.SSLEngineResult.HandshakeStatus;
import javax.net.ssl.SSLEngineResult.Status;

/** The TLS state of one connection. It converts between buffers and performs no I/O. */
final class Tls {
  private final SSLEngine engine;
  private final Bytes arrived = new Bytes();
  private boolean isReady;

  Tls(SSLEngine engine) {
    this.engine = engine;
  }

  /** Whether the handshake has completed. */
  boolean isReady() {
    return isReady;
  }

  /** The buffer for bytes from the network. */
  Bytes arrived() {
    return arrived;
  }

  /**
   * Decrypts as much input as possible and appends handshake output to {@code out}. Returns false if the peer
   * has closed the session.
   */
  boolean open(Bytes plain, Bytes out) throws IOException {
    while (true) {
      seal(new Bytes(), out);
      if (arrived.length() == 0) return true;
      int room = engine.getSession().getApplicationBufferSize();
      SSLEngineResult result = engine.unwrap(arrived.view(), plain.space(room));
      arrived.drop(result.bytesConsumed());
      plain.added(result.bytesProduced());
      note(result);
      if (result.getStatus() == Status.BUFFER_UNDERFLOW) return true;
      if (result.getStatus() == Status.CLOSED) return false;
    }
  }

  /** Encrypts the output if the handshake has completed, and otherwise continues the handshake. */
  void seal(Bytes plain, Bytes out) throws IOException {
    while (true) {
      HandshakeStatus status = engine.getHandshakeStatus();
      if (status == HandshakeStatus.NEED_TASK) {
        engine.getDelegatedTask().run();
        continue;
      }
      if (status == HandshakeStatus.NEED_UNWRAP) return;
      if (status == HandshakeStatus.NOT_HANDSHAKING && isReady && plain.length() == 0) return;
      int room = engine.getSession().getPacketBufferSize();
      SSLEngineResult result = engine.wrap(plain.view(), out.space(room));
      plain.drop(result.bytesConsumed());
      out.added(result.bytesProduced());
      note(result);
      if (result.getStatus() == Status.CLOSED) throw new EOFException();
    }
  }

  private void note(SSLEngineResult result) {
    isReady |= result.getHandshakeStatus() == HandshakeStatus.FINISHED;
  }
}
