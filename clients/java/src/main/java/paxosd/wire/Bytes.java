package paxosd.wire;

import java.nio.ByteBuffer;
import java.util.Arrays;

/** A growable FIFO byte buffer. */
final class Bytes {
  private static final int FIRST_LENGTH = 4096;

  private byte[] array = new byte[FIRST_LENGTH];
  private int start;
  private int end;

  int length() {
    return end - start;
  }

  void add(byte[] bytes) {
    space(bytes.length).put(bytes);
    added(bytes.length);
  }

  /** Returns a buffer with at least this much free space. Call {@link #added} after writing to it. */
  ByteBuffer space(int atLeast) {
    if (array.length - end < atLeast) {
      int needed = length() + atLeast;
      byte[] roomy = needed <= array.length / 2 ? array : new byte[Math.max(needed, 2 * length())];
      System.arraycopy(array, start, roomy, 0, length());
      end -= start;
      start = 0;
      array = roomy;
    }
    return ByteBuffer.wrap(array, end, array.length - end);
  }

  void added(int count) {
    end += count;
  }

  /** Returns a view of the content. Call {@link #drop} after consuming from it. */
  ByteBuffer view() {
    return ByteBuffer.wrap(array, start, length());
  }

  void drop(int count) {
    start += count;
    if (start == end) start = end = 0;
  }

  /** Returns the index of the first newline at or after {@code from}, or -1. */
  int endOfLine(int from) {
    for (int i = start + from; i < end; i++) if (array[i] == '\n') return i - start;
    return -1;
  }

  /** Removes and returns the first {@code count} bytes. */
  ByteBuffer take(int count) {
    ByteBuffer taken = ByteBuffer.wrap(Arrays.copyOfRange(array, start, start + count));
    drop(count);
    return taken;
  }
}
