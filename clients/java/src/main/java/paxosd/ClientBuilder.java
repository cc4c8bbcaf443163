package paxosd;

import java.time.Duration;
import java.util.concurrent.Executor;

/** The options of a {@link Client}. */
public final class ClientBuilder {
  final String servers;
  String credentials;
  Session session;
  Executor executor;
  private double timeoutMs = 10_000;
  private double besideMs = 200;
  private double greetingMs = 2000;
  private double silenceMs = 3000;
  private int maxInFlight = 64;

  ClientBuilder(String servers) {
    this.servers = servers;
  }

  /** Sets the default request timeout, including all reconnections. Default: 10 s. */
  public ClientBuilder timeout(Duration timeout) {
    timeoutMs = ms(timeout);
    return this;
  }

  /**
   * Sets the hedge delay: if a server does not respond within it, the next is tried concurrently. Default:
   * 200 ms.
   */
  public ClientBuilder beside(Duration beside) {
    besideMs = ms(beside);
    return this;
  }

  /** Sets the time for a server to respond to the handshake or a ping. Default: 2 s. */
  public ClientBuilder greeting(Duration greeting) {
    greetingMs = ms(greeting);
    return this;
  }

  /**
   * Sets the time after which the client leaves a node that responds to no pending request, even if it
   * responds to pings. Default: 3 s.
   */
  public ClientBuilder silence(Duration silence) {
    silenceMs = ms(silence);
    return this;
  }

  /** Sets the maximum number of requests in flight. Default: 64. */
  public ClientBuilder maxInFlight(int maxInFlight) {
    if (maxInFlight < 1) throw new IllegalArgumentException("maxInFlight must be at least 1, not " + maxInFlight);
    this.maxInFlight = maxInFlight;
    return this;
  }

  /** Resumes the session of an earlier client. */
  public ClientBuilder session(Session session) {
    this.session = session;
    return this;
  }

  /**
   * Sets the path of a client file from {@code paxosd key client}, for a cluster with a key. The client then
   * uses only TLS and presents the file's token. Default: the environment variable {@code PAXOSD_CLIENT}.
   * {@code ""} means no credentials.
   */
  public ClientBuilder credentials(String path) {
    credentials = path;
    return this;
  }

  /** Sets the executor for the callbacks of asynchronous calls. Default: a pool of daemon threads. */
  public ClientBuilder executor(Executor executor) {
    this.executor = executor;
    return this;
  }

  /**
   * Creates the client. The first request opens the connection.
   *
   * @throws IllegalArgumentException if a server address or the client file is invalid
   */
  public Client build() {
    return new Client(this);
  }

  Limits limits() {
    return new Limits(timeoutMs, besideMs, greetingMs, silenceMs, maxInFlight);
  }

  /** Converts any duration to milliseconds without overflow. */
  static double ms(Duration duration) {
    return duration.getSeconds() * 1e3 + duration.getNano() / 1e6;
  }
}
