/** A benchmark step failed or timed out. */
export class BenchError extends Error {
  override readonly name = 'BenchError';
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Polling interval for conditions that have no event. */
const POLL_MS = 20;

/** Polls until the callback returns a value. Rejects with a `BenchError` after `timeout_ms`. */
export async function until<T>(
  what: string,
  timeout_ms: number,
  poll: () => T | undefined | Promise<T | undefined>,
  poll_ms = POLL_MS,
): Promise<T> {
  const end_ms = performance.now() + timeout_ms;
  for (;;) {
    const found = await poll();
    if (found !== undefined) return found;
    if (performance.now() > end_ms) {
      throw new BenchError(`timed out after ${timeout_ms} ms waiting for ${what}`);
    }
    await pause(poll_ms);
  }
}
