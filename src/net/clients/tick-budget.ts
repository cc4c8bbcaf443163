/** Scanning or encoding this much takes up to 20 ms, if it is not plain text. */
const TICK_BYTES = 2 * 1024 * 1024;

/** Smaller pieces never wait, so bulk data does not delay ordinary requests. */
const MIN_DEFERRED_BYTES = 4 * 1024;

/**
 * Limits the bytes that all clients' connections process in one tick, in one direction. `AdmissionControl` cannot:
 * it sees only complete messages, of which Node.js delivers up to 2 MiB per socket and tick, and a short request
 * may have a long response.
 */
export class TickBudget {
  #used_bytes = 0;
  readonly #deferred: (() => void)[] = [];

  /** Returns whether a piece may be processed now. Otherwise `retry` is called in a later tick. */
  admits(bytes: number, retry: () => void): boolean {
    if (bytes < MIN_DEFERRED_BYTES) return true;
    if (this.#used_bytes >= TICK_BYTES) {
      this.#deferred.push(retry);
      return false;
    }
    if (this.#used_bytes === 0) setImmediate(() => this.#renew());
    this.#used_bytes += bytes;
    return true;
  }

  /** A retry that uses up the budget queues again behind the others, so no connection starves. */
  #renew(): void {
    this.#used_bytes = 0;
    while (this.#deferred.length > 0 && this.#used_bytes < TICK_BYTES) this.#deferred.shift()?.();
  }
}
