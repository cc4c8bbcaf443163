package paxosd.wire;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.channels.ClosedSelectorException;
import java.nio.channels.SelectableChannel;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.util.Comparator;
import java.util.PriorityQueue;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;

/**
 * A single-threaded event loop for a client's I/O, timers and tasks, whose state therefore needs no locks.
 */
public final class Loop {
  /** Longer delays are treated as infinite. */
  private static final double LONGEST_WAIT_MS = 1e12;

  private final Selector selector;
  private final Queue<Runnable> tasks = new ConcurrentLinkedQueue<>();
  private final PriorityQueue<Timer> timers = new PriorityQueue<>(Comparator.comparingDouble(timer -> timer.dueMs));
  private final Thread thread;
  private boolean isStopped;

  /** The thread has exited. */
  private volatile boolean isOver;

  /** A scheduled action that can be cancelled. */
  public final class Timer {
    private final double dueMs;
    private final Runnable action;

    private Timer(double dueMs, Runnable action) {
      this.dueMs = dueMs;
      this.action = action;
    }

    public void cancel() {
      timers.remove(this);
    }
  }

  /** Starts the thread, which runs until {@link #stop} or the end of the process. */
  public Loop(String name) {
    try {
      selector = Selector.open();
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
    thread = new Thread(this::run, name);
    thread.setDaemon(true);
    thread.start();
  }

  /** Queues a task. Thread-safe. */
  public void execute(Runnable task) {
    tasks.add(task);
    if (isOver) runLate();
    else if (!isCurrent()) selector.wakeup();
  }

  /**
   * After the loop has stopped, the submitting thread runs its tasks, because other threads may depend on
   * them.
   */
  private void runLate() {
    for (Runnable task = tasks.poll(); task != null; task = tasks.poll()) guard(task);
  }

  /** Runs an action after a delay, or never if the delay is infinite. Pending input is read first. */
  public Timer after(double delayMs, Runnable action) {
    Timer timer = new Timer(nowMs() + delayMs, action);
    if (delayMs < LONGEST_WAIT_MS) timers.add(timer);
    return timer;
  }

  /** Returns the time of a monotonic clock. */
  public double nowMs() {
    return System.nanoTime() / 1e6;
  }

  /** Whether the caller is on the loop's thread. */
  public boolean isCurrent() {
    return Thread.currentThread() == thread;
  }

  /** Stops the thread after the tasks that are already queued. */
  public void stop() {
    execute(() -> isStopped = true);
  }

  /** Calls back whenever the channel is ready. */
  SelectionKey watch(SelectableChannel channel, int operations, Runnable onReady) throws IOException {
    channel.configureBlocking(false);
    return channel.register(selector, operations, onReady);
  }

  private void run() {
    try (selector) {
      while (!isStopped) {
        runTasks();
        if (isStopped) return;
        wait(timers.isEmpty() ? LONGEST_WAIT_MS : timers.peek().dueMs - nowMs());
        for (double now = nowMs(); !timers.isEmpty() && timers.peek().dueMs <= now; ) guard(timers.poll().action);
      }
    } catch (IOException | ClosedSelectorException error) {
      throw new IllegalStateException("the paxosd client thread failed", error);
    } finally {
      isOver = true;
      runLate();
    }
  }

  private void runTasks() {
    // Tasks queued by these tasks run after pending input is read.
    for (int left = tasks.size(); left > 0; left--) guard(tasks.remove());
  }

  private void wait(double waitMs) throws IOException {
    if (waitMs <= 0 || !tasks.isEmpty()) selector.selectNow(Loop::wake);
    else selector.select(Loop::wake, (long) Math.ceil(waitMs));
  }

  private static void wake(SelectionKey key) {
    if (key.isValid()) guard((Runnable) key.attachment());
  }

  /** Runs an action so that its exception does not stop the loop. */
  private static void guard(Runnable action) {
    try {
      action.run();
    } catch (RuntimeException error) {
      Thread thread = Thread.currentThread();
      thread.getUncaughtExceptionHandler().uncaughtException(thread, error);
    }
  }
}
