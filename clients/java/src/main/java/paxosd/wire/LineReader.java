package paxosd.wire;

import java.io.IOException;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.util.List;

/** Reads messages from a blocking stream. */
public final class LineReader {
  private static final int READ_BYTES = 64 * 1024;

  private final InputStream stream;
  private final Bytes received = new Bytes();
  private int searched;

  public LineReader(InputStream stream) {
    this.stream = stream;
  }

  /** Whether a complete line is buffered. */
  public boolean hasLine() {
    return received.endOfLine(searched) >= 0;
  }

  /** Returns the messages of the next line, or null at the end of the stream. */
  public List<Received> next() throws IOException {
    int end = received.endOfLine(searched);
    while (end < 0) {
      searched = received.length();
      if (searched > Received.MAX_LINE_BYTES) {
        throw new ProtocolException("the node sent a line longer than " + Received.MAX_LINE_BYTES + " bytes");
      }
      ByteBuffer space = received.space(READ_BYTES);
      int count = stream.read(space.array(), space.position(), space.remaining());
      if (count < 0) return null;
      received.added(count);
      end = received.endOfLine(searched);
    }
    searched = 0;
    return Received.fromLine(received.take(end + 1));
  }
}
