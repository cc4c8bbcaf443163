package paxosd.wire;

import java.util.ArrayDeque;
import java.util.Queue;
import java.util.function.Consumer;

/**
 * Limits the concurrent TLS handshakes of this process. An instance is one permit. Each handshake costs
 * milliseconds of CPU on both sides. If all clients reconnected simultaneously after a leader failure, the
 * delay would trigger needless hedged attempts.
 */
public final class Turn {
  private static final int MAX_UNDER_WAY = 8;

  /** A handshake that takes longer is waiting for the peer and no longer counts against the limit. */
  private static final double COUNTED_MS = 100;

  private static final Queue<Runnable> WAITING = new ArrayDeque<>();
  private static int underWay;

  private final Loop.Timer timer;
  private boolean isOver;

  private Turn(Loop loop) {
    timer = loop.after(COUNTED_MS, this::end);
  }

  /** Calls {@code begin} with a permit when one is free, in FIFO order. */
  public static void next(Loop loop, Consumer<Turn> begin) {
    synchronized (WAITING) {
      WAITING.add(() -> loop.execute(() -> begin.accept(new Turn(loop))));
    }
    goOn(0);
  }

  /** Releases the permit. */
  public void end() {
    if (isOver) return;
    isOver = true;
    timer.cancel();
    goOn(1);
  }

  private static void goOn(int ended) {
    synchronized (WAITING) {
      underWay -= ended;
      for (; underWay < MAX_UNDER_WAY && !WAITING.isEmpty(); underWay++) WAITING.remove().run();
    }
  }
}
