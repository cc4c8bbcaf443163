package paxosd;

import paxosd.wire.Loop;

/**
 * Keeps a client useful when it is given more requests than the cluster can execute (clients/README.md,
 * "Overload"). Without it, each request would be sent just before its timeout, and executed after it.
 */
final class Throttle {
  /** The work in flight on a connection. It exceeds the second of work that the leader proposes at once. */
  private static final double MAX_WORK_MS = 2000;

  /** Enough requests to keep the slowest application busy. */
  private static final int MIN_WINDOW = 4;

  /** The weight of a new sample in the moving average. */
  private static final double SAMPLE_WEIGHT = 1.0 / 8;

  private final Loop loop;

  /** The moving average of the time between responses while requests are in flight. */
  private double intervalMs;

  /** The start of the current interval. Null while no request is in flight. */
  private Double sinceMs;

  /** Requests that timed out in flight, and that the node may still have queued. */
  private int abandoned;

  /** The last timeout that was missed because of overload, or 0 if the queue has been empty since. */
  private double missedTimeoutMs;

  Throttle(Loop loop) {
    this.loop = loop;
  }

  /** Whether this many requests are all the work that should be in flight. */
  boolean isFull(int requests) {
    return requests >= MIN_WINDOW && requests * intervalMs >= MAX_WORK_MS;
  }

  /** Whether new requests would wait too long behind abandoned ones on this connection. */
  boolean hasAbandonedBacklog() {
    return isFull(abandoned);
  }

  /** Whether a queued request should fail instead of being sent. */
  boolean shouldShed(double timeoutMs, double deadlineMs) {
    return missedTimeoutMs > 0 && deadlineMs - loop.nowMs() < Math.min(timeoutMs, missedTimeoutMs) / 2;
  }

  /** Records whether any request is in flight. */
  void setBusy(boolean isBusy) {
    if (!isBusy) sinceMs = null;
    else if (sinceMs == null) sinceMs = loop.nowMs();
  }

  /** Records a response. A late one shows the pace too, and under overload there may be no other. */
  void responded(boolean isLate) {
    double nowMs = loop.nowMs();
    if (sinceMs != null) {
      intervalMs += (nowMs - sinceMs - intervalMs) * SAMPLE_WEIGHT;
      sinceMs = nowMs;
    }
    abandoned = isLate ? Math.max(0, abandoned - 1) : 0;
  }

  /**
   * Records a timeout. It shows overload only if the queued requests are much work, because the queue
   * that an outage leaves may still drain in time.
   */
  void timedOut(double timeoutMs, boolean wasInFlight, int queued) {
    if (queued * intervalMs >= timeoutMs / 2) missedTimeoutMs = timeoutMs;
    if (wasInFlight) abandoned++;
  }

  void queueEmptied() {
    missedTimeoutMs = 0;
  }

  void disconnected() {
    sinceMs = null;
    abandoned = 0;
  }
}
