package paxosd.wire;

import java.util.ArrayDeque;
import java.util.Queue;
import java.util.function.Consumer;

/**
 * Limits the concurrent TLS handshakes of this process. An instance is one permit. Each handshake costs
 * milliseconds of CPU on both sides. If all clients reconnected simultaneously after a leader failure, the
 * delay would trigger needless hedged attempts.
 */
public final class HandshakeLimiter {
  private static final int MAX_IN_PROGRESS = 8;

  /** A handshake that takes longer is waiting for the peer and no longer counts against the limit. */
  private static final double COUNTED_MS = 100;

  private static final Queue<Runnable> WAITING = new ArrayDeque<>();
  private static int inProgress;

  private final Loop.Timer timer;
  private boolean isOver;

  private HandshakeLimiter(Loop loop) {
    timer = loop.after(COUNTED_MS, this::end);
  }

  /** Calls {@code begin} with a permit when one is free, in FIFO order. */
  public static void next(Loop loop, Consumer<HandshakeLimiter> begin) {
    synchronized (WAITING) {
      WAITING.add(() -> loop.execute(() -> begin.accept(new HandshakeLimiter(loop))));
    }
    admitWaiting(0);
  }

  /** Releases the permit. */
  public void end() {
    if (isOver) return;
    isOver = true;
    timer.cancel();
    admitWaiting(1);
  }

  private static void admitWaiting(int ended) {
    synchronized (WAITING) {
      inProgress -= ended;
      for (; inProgress < MAX_IN_PROGRESS && !WAITING.isEmpty(); inProgress++) WAITING.remove().run();
    }
  }
}
