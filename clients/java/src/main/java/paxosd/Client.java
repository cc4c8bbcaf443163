package paxosd;

import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.ForkJoinWorkerThread;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;
import paxosd.wire.Credentials;
import paxosd.wire.Loop;
import paxosd.wire.ClusterInfo;
import paxosd.wire.Server;

/**
 * A client of a cluster. It finds the leader, keeps one session across reconnections, and retries with the
 * same request number until the timeout, so that each request is executed at most once. It is thread-safe,
 * and one client can serve many threads.
 *
 * <pre>{@code
 * try (Client client = Client.of("7001,7002,7003")) {
 *   System.out.println(client.request("hello").value());
 * }
 * }</pre>
 *
 * <p>A failed request throws {@link DefiniteException} (not executed), {@link UnknownOutcomeException}
 * (possibly executed; see {@link #outcome}) or {@link ExecutedException} (executed, but without a response).
 * Methods that end in {@code Async} return a future immediately, and any number may be pending. Cancelling or
 * completing such a future abandons its request; if it was sent, it may have been executed. A thread that is
 * interrupted while it waits gets an exception with the code {@code cancelled} and keeps its interrupt
 * status.
 */
public final class Client implements AutoCloseable {
  /** The largest value that a cluster accepts, as measured by {@link #costOf}. */
  static final int MAX_VALUE_COST = 1_048_576;

  private final Loop loop;
  private final Core core;
  private final Context context;

  /** Accessed only on the client's thread. */
  private final Set<WatchStream> watches = new HashSet<>();
  private final Limits limits;
  private final Executor executor;
  private boolean isClosed;

  /**
   * The default executor for callbacks. The pool adds a thread when a callback blocks on another response.
   */
  private static final class FollowUps {
    static final ForkJoinPool POOL = new ForkJoinPool(
        Math.max(2, Runtime.getRuntime().availableProcessors()),
        pool -> {
          ForkJoinWorkerThread thread = ForkJoinPool.defaultForkJoinWorkerThreadFactory.newThread(pool);
          thread.setName("paxosd-answers-" + thread.getPoolIndex());
          return thread;
        },
        null,
        true);
  }

  Client(ClientBuilder options) {
    List<Server> servers = Server.parseAll(options.servers);
    Credentials credentials = Credentials.find(options.credentials);
    limits = options.limits();
    executor = options.executor == null ? FollowUps.POOL : options.executor;
    loop = new Loop("paxosd-client");
    context = new Context(loop, servers, limits, credentials, new ClusterInfo());
    core = new Core(context, options.session);
  }

  /**
   * Creates a client with the default options.
   *
   * @param servers comma-separated {@code HOST:PORT} or {@code PORT} items, preferably all nodes
   * @throws IllegalArgumentException if a server address or the client file in {@code PAXOSD_CLIENT} is
   * invalid
   */
  public static Client of(String servers) {
    return builder(servers).build();
  }

  /** Returns a builder for a client with custom options. */
  public static ClientBuilder builder(String servers) {
    return new ClientBuilder(servers);
  }

  /** Appends a value to the log and returns the application's response. */
  public Answer request(String value) {
    return askAndWait(value, future -> core.request(future, value, limits.timeoutMs()));
  }

  /** Like {@link #request(String)}, with its own timeout. */
  public Answer request(String value, Duration timeout) {
    return askAndWait(value, future -> core.request(future, value, ClientBuilder.ms(timeout)));
  }

  /** Asynchronous form of {@link #request(String)}. */
  public CompletableFuture<Answer> requestAsync(String value) {
    return ask(executor, value, future -> core.request(future, value, limits.timeoutMs()));
  }

  /** Asynchronous form of {@link #request(String, Duration)}. */
  public CompletableFuture<Answer> requestAsync(String value, Duration timeout) {
    return ask(executor, value, future -> core.request(future, value, ClientBuilder.ms(timeout)));
  }

  /**
   * Like {@link #request(String)}, for a value that changes no state. If the application handles reads, the
   * value is not logged and waits for no disk write. The read is still linearizable: it reflects every
   * request that completed before it. Reads can overtake requests in flight. A read is retried until its
   * timeout and never has an unknown outcome.
   */
  public Answer read(String value) {
    return read(value, ReadOptions.LEADER);
  }

  /** Like {@link #read(String)}, with options for follower reads and the timeout. */
  public Answer read(String value, ReadOptions options) {
    return askAndWait(value, future -> read(future, value, options));
  }

  /** Asynchronous form of {@link #read(String, ReadOptions)}. */
  public CompletableFuture<Answer> readAsync(String value, ReadOptions options) {
    return ask(executor, value, future -> read(future, value, options));
  }

  private void read(AnswerFuture future, String value, ReadOptions options) {
    double timeoutMs = options.timeout() == null ? limits.timeoutMs() : ClientBuilder.ms(options.timeout());
    if (options.age() == null) core.read(future, value, timeoutMs);
    else core.readFromFollower(future, value, ClientBuilder.ms(options.age()), timeoutMs);
  }

  /**
   * Watches a read and yields each new response. Any node can serve a watch. The first response must arrive
   * within the request timeout.
   */
  public Watch watch(String value) {
    return watch(value, 0);
  }

  /**
   * Like {@link #watch(String)}, given the {@code entry} of an earlier response. No response reflects an
   * older state.
   */
  public Watch watch(String value, long entry) {
    AtomicReference<WatchStream> stream = new AtomicReference<>();
    Watch watch = new Watch(value, () -> loop.execute(() -> {
      if (watches.remove(stream.get())) stream.get().close();
    }));
    DefiniteException refusal = whyTooLarge(value);
    synchronized (this) {
      if (refusal != null) watch.fail(refusal);
      else if (isClosed) watch.end();
      else loop.execute(() -> {
        stream.set(new WatchStream(context, value, entry, watch));
        watches.add(stream.get());
      });
    }
    return watch;
  }

  /** Returns the value chosen at a log entry, without changing anything. */
  public Answer query(long entry) {
    return askAndWait("", future -> core.query(future, entry, limits.timeoutMs()));
  }

  /** Asynchronous form of {@link #query}. */
  public CompletableFuture<Answer> queryAsync(long entry) {
    return ask(executor, "", future -> core.query(future, entry, limits.timeoutMs()));
  }

  /**
   * Resolves an unknown outcome by retrying the request with its original id and number. If it was executed,
   * the original response is returned. Otherwise it is executed now.
   */
  public Answer outcome(UnknownOutcomeException error) {
    return askAgain(error.asked());
  }

  /** Asynchronous form of {@link #outcome}. */
  public CompletableFuture<Answer> outcomeAsync(UnknownOutcomeException error) {
    return askAgainAsync(error.asked());
  }

  /**
   * Like {@link #outcome}, for an id and number that the caller has stored. The value must be the original
   * one.
   */
  public Answer askAgain(Asked asked) {
    return waitFor(start(Runnable::run, asked, unlessInterrupted(asked, retryOf(asked))));
  }

  /** Asynchronous form of {@link #askAgain}. */
  public CompletableFuture<Answer> askAgainAsync(Asked asked) {
    return start(executor, asked, retryOf(asked));
  }

  private Consumer<AnswerFuture> retryOf(Asked asked) {
    return future -> core.askAgain(future, asked, limits.timeoutMs());
  }

  /** Returns the current session, which another client can resume. Null before the first connection. */
  public Session session() {
    return core.session();
  }

  /**
   * Returns the reason why the client has no connection, as a timeout exception would report it. Null while
   * it is connected and before the first attempt has failed.
   */
  public String trouble() {
    CompletableFuture<String> trouble = new CompletableFuture<>();
    synchronized (this) {
      if (isClosed) return null;
      loop.execute(() -> trouble.complete(core.trouble()));
    }
    return trouble.join();
  }

  /**
   * Closes the client. Pending requests fail with an unknown outcome if they were sent, and definitely
   * otherwise.
   */
  @Override
  public void close() {
    synchronized (this) {
      if (isClosed) return;
      isClosed = true;
      loop.execute(core::close);
      loop.execute(() -> watches.forEach(WatchStream::close));
    }
    loop.stop();
  }

  private Answer askAndWait(String value, Consumer<AnswerFuture> asking) {
    return waitFor(ask(Runnable::run, value, unlessInterrupted(new Asked(0, 0, value), asking)));
  }

  /** Replaces {@code asking} with a cancellation if the calling thread is already interrupted. */
  private static Consumer<AnswerFuture> unlessInterrupted(Asked asked, Consumer<AnswerFuture> asking) {
    if (!Thread.currentThread().isInterrupted()) return asking;
    // The original attempt of a retried write may have been executed.
    Certainty certainty = asked.no() > 0 && asked.entry() == null ? Certainty.UNKNOWN : Certainty.DEFINITE;
    return future -> future.settle(certainty.toException(Core.CANCELLED.code(), Core.CANCELLED.text(), asked));
  }

  private AnswerFuture ask(Executor executor, String value, Consumer<AnswerFuture> asking) {
    DefiniteException refusal = whyTooLarge(value);
    if (refusal == null) return start(executor, new Asked(0, 0, value), asking);
    AnswerFuture refused = new AnswerFuture(executor);
    refused.settle(refusal);
    return refused;
  }

  private static DefiniteException whyTooLarge(String value) {
    int cost = costOf(value);
    if (cost <= MAX_VALUE_COST) return null;
    String text = "the value has size " + cost + ", which exceeds the limit of " + MAX_VALUE_COST;
    return new DefiniteException("value-too-large", text, new Asked(0, 0, value));
  }

  private AnswerFuture start(Executor executor, Asked asked, Consumer<AnswerFuture> asking) {
    AnswerFuture future = new AnswerFuture(executor);
    synchronized (this) {
      if (isClosed) {
        Certainty certainty = asked.no() == 0 ? Certainty.DEFINITE : Certainty.UNKNOWN;
        future.settle(certainty.toException(Core.CLOSED.code(), Core.CLOSED.text(), asked));
        return future;
      }
      loop.execute(() -> asking.accept(future));
    }
    future.whenComplete((answer, error) -> {
      if (!future.isSettled()) loop.execute(() -> core.giveUp(future));
    });
    return future;
  }

  private Answer waitFor(AnswerFuture future) {
    if (loop.isCurrent()) {
      throw new IllegalStateException("cannot wait for a response on the client's I/O thread: it would deadlock");
    }
    boolean wasInterrupted = false;
    try {
      while (true) {
        try {
          return future.get();
        } catch (InterruptedException interruption) {
          // The client's thread completes the future immediately with the right certainty.
          wasInterrupted = true;
          loop.execute(() -> core.giveUp(future));
        }
      }
    } catch (ExecutionException failure) {
      RequestException error = (RequestException) failure.getCause();
      // Show the caller's stack instead of that of the client's thread.
      error.fillInStackTrace();
      throw error;
    } finally {
      if (wasInterrupted) Thread.currentThread().interrupt();
    }
  }

  /**
   * Returns the size of a value, of which at most 1,048,576 can be logged: its worst-case length as JSON
   * text. Each UTF-16 unit counts two for quotes, backslashes and slashes, six for control characters, {@code
   * <}, {@code >}, {@code &} and non-ASCII characters, and one otherwise.
   */
  public static int costOf(String value) {
    long cost = 0;
    for (int i = 0; i < value.length(); i++) {
      char unit = value.charAt(i);
      if (unit < ' ' || unit > '~' || unit == '<' || unit == '>' || unit == '&') cost += 6;
      else cost += unit == '"' || unit == '\\' || unit == '/' ? 2 : 1;
    }
    return (int) Math.min(cost, Integer.MAX_VALUE);
  }
}
