package paxosd;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.RejectedExecutionException;
import paxosd.wire.Loop;

/**
 * The future of a response. User callbacks never run on the client's I/O thread, where a request would
 * deadlock.
 */
final class AnswerFuture extends CompletableFuture<Answer> {
  private final Executor executor;
  private volatile boolean isSettled;

  /** The timeout. Null until the request has started. */
  Loop.Timer timer;

  AnswerFuture(Executor executor) {
    this.executor = executor;
  }

  /** Whether the client, rather than the caller, has completed the future. */
  boolean isSettled() {
    return isSettled;
  }

  void settle(Answer answer) {
    end(() -> complete(answer));
  }

  void settle(RequestException error) {
    end(() -> completeExceptionally(error));
  }

  private void end(Runnable completion) {
    isSettled = true;
    if (timer != null) timer.cancel();
    try {
      executor.execute(completion);
    } catch (RejectedExecutionException refusal) {
      // The executor is shut down or saturated, but the caller must still be notified.
      runAsync(completion);
    }
  }
}
