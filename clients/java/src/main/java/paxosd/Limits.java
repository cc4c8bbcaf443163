package paxosd;

import java.util.concurrent.ThreadLocalRandom;

/**
 * The timeouts and limits of a client (clients/README.md, "Options").
 *
 * @param timeoutMs the default request timeout
 * @param besideMs the hedge delay
 * @param greetingMs the time for a node to respond to the handshake or a ping
 * @param silenceMs the time after which a node that responds to no request is left
 */
record Limits(double timeoutMs, double besideMs, double greetingMs, double silenceMs, int maxInFlight) {
  private static final double FIRST_PAUSE_MS = 10;

  /** Short compared to an election, long compared to a round trip. */
  private static final double LONGEST_PAUSE_MS = 200;

  /** Returns the delay before the next attempt: a capped exponential backoff, half of which is jitter. */
  static double pauseMs(int attempts) {
    if (attempts < 0) return 0;
    double whole = Math.min(LONGEST_PAUSE_MS, FIRST_PAUSE_MS * (1 << Math.min(attempts, 10)));
    return whole * ThreadLocalRandom.current().nextDouble(0.5, 1);
  }
}
