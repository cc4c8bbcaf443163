package paxosd;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import paxosd.wire.Loop;

/**
 * The future of a response. User callbacks never run on the client's I/O thread, where a request would
 * deadlock. A thread that waits for the result does not depend on the executor, all of whose threads may be
 * waiting too.
 */
final class AnswerFuture extends CompletableFuture<Answer> {
  /** The time for the executor to complete the future, before a waiting thread does. */
  private static final long EXECUTOR_WAIT_MS = 100;

  private final Executor executor;

  /** Receives the action that completes this future, as soon as the result is known. */
  private final CompletableFuture<Runnable> outcome = new CompletableFuture<>();

  private volatile boolean isSettled;

  /** The timeout. Null until the request has started. */
  Loop.Timer timer;

  AnswerFuture(Executor executor) {
    this.executor = executor;
    whenComplete((answer, error) -> outcome.complete(() -> {}));
  }

  @Override
  public Answer join() {
    if (!isDone()) ensureDone(outcome.join());
    return super.join();
  }

  @Override
  public Answer get() throws InterruptedException, ExecutionException {
    if (!isDone()) ensureDone(outcome.get());
    return super.get();
  }

  @Override
  public Answer get(long timeout, TimeUnit unit) throws InterruptedException, ExecutionException, TimeoutException {
    if (!isDone()) ensureDone(outcome.get(timeout, unit));
    return super.get();
  }

  private void ensureDone(Runnable completion) {
    if (isDone()) return;
    handle((answer, error) -> true).completeOnTimeout(false, EXECUTOR_WAIT_MS, TimeUnit.MILLISECONDS).join();
    completion.run();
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
    outcome.complete(completion);
  }
}
