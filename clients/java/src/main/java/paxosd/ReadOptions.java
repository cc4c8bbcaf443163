package paxosd;

import java.time.Duration;

/**
 * Options of a single read.
 *
 * @param age the allowed staleness of a follower read; null reads from the leader
 * @param timeout the timeout; null uses that of the client
 */
public record ReadOptions(Duration age, Duration timeout) {
  /** Reads from the leader. */
  public static final ReadOptions LEADER = new ReadOptions(null, null);

  /** A linearizable follower read, served by the first server whose application handles reads. */
  public static final ReadOptions ANYWHERE = new ReadOptions(Duration.ZERO, null);

  /** A follower read that is stale by at most {@code age}. */
  public static ReadOptions olderBy(Duration age) {
    return new ReadOptions(age, null);
  }

  /** Returns these options with another timeout. */
  public ReadOptions within(Duration timeout) {
    return new ReadOptions(age, timeout);
  }
}
