export interface FileWatchOptions {
  /** The content that is currently in effect. */
  readonly text: string;
  /** Reads the current content; rejects on failure. */
  readonly read: () => Promise<string>;
  /** Applies new content. Throws if it is invalid, and the previous content then stays in effect. */
  readonly take: (text: string) => void;
  /** Reports invalid or unreadable content, once per distinct error. */
  readonly onRefused: (error: Error) => void;
  /** Calls `poll` periodically and returns a function that stops it. */
  readonly every: (poll: () => void) => () => void;
}

const POLL_INTERVAL_MS = 10_000;

/** The default polling timer. It does not keep the process alive. */
export function everyTenSeconds(poll: () => void): () => void {
  const timer = setInterval(poll, POLL_INTERVAL_MS).unref();
  return () => clearInterval(timer);
}

/**
 * Reloads files when they change, without a signal or restart, and returns a function that stops watching. It
 * compares content, because modification times are unreliable for files that are copied, linked or remounted.
 */
export function watchFiles({ text, read, take, onRefused, every }: FileWatchOptions): () => void {
  let current = text;
  let refused = '';
  let is_polling = false;
  const poll = async (): Promise<void> => {
    if (is_polling) return;
    is_polling = true;
    try {
      const found = await read();
      if (found !== current) take(found);
      current = found;
      refused = '';
    } catch (error) {
      const reason = error instanceof Error ? error : new Error(String(error));
      if (reason.message !== refused) onRefused(reason);
      refused = reason.message;
    } finally {
      is_polling = false;
    }
  };
  return every(() => void poll());
}
