package paxosd;

import paxosd.wire.Loop;

/**
 * Detects an unresponsive node while requests are in flight on one connection. A node with a slow application
 * still responds to pings, but a crashed or partitioned node does not. Time counts only while a request is
 * pending, accumulates across cancelled requests, and excludes periods in which this process was suspended.
 */
final class FailureDetector {
  /** Decay factor of the ping timeout, applied at each check that finds responses. */
  private static final double RECOVERY = 0.99;

  /** Reactions to a node that is unresponsive while requests are pending. */
  interface Acts {
    /** Ping the node. */
    void ask();

    /** The ping timed out: try other servers concurrently. */
    void doubt();

    /** The suspected node has responded. */
    void trust();

    /** No request has received a response for too long, whether or not pings did. */
    void giveUp();
  }

  private enum Input { NOTHING, PONG, ANSWERS }

  private enum Stage { CALM, ASKED, SUSPECT }

  private final Loop loop;
  private final Limits limits;
  private final Acts acts;

  /** The ping timeout. Each false suspicion doubles it. */
  private double pingTimeoutMs;

  /** The idle time before a ping. It doubles each time a ping succeeds while requests get no response. */
  private double pauseMs;

  /** Time since the last response. */
  private double silentMs;

  private Input input = Input.NOTHING;
  private Stage stage;

  /** The current check interval and its elapsed part. */
  private double intervalMs;
  private double passedMs;
  private double begunMs;

  /** Null while no request is in flight. */
  private Loop.Timer timer;

  FailureDetector(Loop loop, Limits limits, Acts acts) {
    this.loop = loop;
    this.limits = limits;
    this.acts = acts;
    pingTimeoutMs = pauseMs = limits.besideMs();
    enter(Stage.CALM);
  }

  /** Called when requests are in flight. */
  void begin() {
    if (timer != null) return;
    run();
    if (stage == Stage.SUSPECT) acts.doubt();
  }

  /** Called when no request is in flight. */
  void end() {
    if (timer == null) return;
    timer.cancel();
    timer = null;
    passedMs = Math.min(intervalMs, passedMs + loop.nowMs() - begunMs);
  }

  /** Records a ping response or any other message from the node. */
  void record(boolean isPong) {
    if (input != Input.ANSWERS) input = isPong ? Input.PONG : Input.ANSWERS;
    boolean isFalseAlarm = stage == Stage.SUSPECT;
    boolean isFarOff = !isPong && pauseMs > pingTimeoutMs;
    if (!isFalseAlarm && !isFarOff) return;
    if (isFalseAlarm) pingTimeoutMs *= 2;
    boolean wasWatching = timer != null;
    end();
    check(passedMs);
    if (wasWatching) run();
    if (isFalseAlarm) acts.trust();
  }

  private void run() {
    begunMs = loop.nowMs();
    timer = loop.after(intervalMs - passedMs, this::look);
  }

  private void look() {
    timer = null;
    Runnable act = check(intervalMs);
    if (silentMs < limits.silenceMs()) run();
    act.run();
  }

  /** Evaluates the input since the last check and returns the action to take. */
  private Runnable check(double passed) {
    Input latest = input;
    input = Input.NOTHING;
    silentMs = latest == Input.ANSWERS ? 0 : silentMs + passed;
    if (silentMs >= limits.silenceMs()) return acts::giveUp;
    if (latest == Input.ANSWERS) pauseMs = pingTimeoutMs = Math.max(limits.besideMs(), pingTimeoutMs * RECOVERY);
    else if (latest == Input.PONG) pauseMs *= 2;
    if (latest != Input.NOTHING) {
      enter(Stage.CALM);
      return () -> {};
    }
    boolean wasCalm = stage == Stage.CALM;
    enter(wasCalm ? Stage.ASKED : Stage.SUSPECT);
    return wasCalm ? acts::ask : acts::doubt;
  }

  private void enter(Stage next) {
    stage = next;
    double waitMs = switch (next) {
      case CALM -> pauseMs;
      case ASKED -> pingTimeoutMs;
      case SUSPECT -> Double.POSITIVE_INFINITY;
    };
    passedMs = 0;
    intervalMs = Math.min(waitMs, limits.silenceMs() - silentMs);
  }
}
