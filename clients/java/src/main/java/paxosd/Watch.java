package paxosd;

import java.util.Iterator;
import java.util.NoSuchElementException;

/**
 * The results of a watch. The iteration ends when the watch or the client is closed. A slow consumer skips to
 * the latest result.
 *
 * <pre>{@code
 * try (Watch watch = client.watch("17")) {
 *   for (News event : watch) System.out.println(event.value());
 * }
 * }</pre>
 */
public final class Watch implements Iterable<News>, Iterator<News>, AutoCloseable {
  private final String value;
  private final Runnable onClose;
  private News newest;
  private RequestException error;
  private boolean isOver;

  Watch(String value, Runnable onClose) {
    this.value = value;
    this.onClose = onClose;
  }

  /** Returns this object. Each result is delivered only once. */
  @Override
  public Iterator<News> iterator() {
    return this;
  }

  /**
   * Waits for the next result. Returns false if the watch has ended.
   *
   * @throws DefiniteException if the watch has failed, or the first result did not arrive within the request
   * timeout
   */
  @Override
  public synchronized boolean hasNext() {
    while (newest == null && error == null && !isOver) {
      try {
        wait();
      } catch (InterruptedException interruption) {
        Thread.currentThread().interrupt();
        throw new DefiniteException("cancelled", "the request was cancelled", new Asked(0, 0, value));
      }
    }
    if (newest == null && error != null) {
      // Show the caller's stack instead of that of the client's thread.
      error.fillInStackTrace();
      throw error;
    }
    return newest != null;
  }

  @Override
  public synchronized News next() {
    if (!hasNext()) throw new NoSuchElementException();
    News next = newest;
    newest = null;
    return next;
  }

  /** Ends the watch and wakes any waiting thread. */
  @Override
  public void close() {
    end();
    onClose.run();
  }

  synchronized void put(News news) {
    newest = news;
    notifyAll();
  }

  synchronized void fail(RequestException why) {
    error = why;
    notifyAll();
  }

  synchronized void end() {
    isOver = true;
    notifyAll();
  }
}
