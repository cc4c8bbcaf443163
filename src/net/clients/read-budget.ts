/** Scanning this much takes up to 20 ms, if it is not plain text. */
const TICK_BYTES = 2 * 1024 * 1024;

/** Smaller chunks never wait, so bulk input does not delay ordinary requests. */
const MIN_DEFERRED_BYTES = 4 * 1024;

/**
 * Limits the bytes that all clients' connections scan in one tick. Node.js delivers up to 2 MiB per socket and tick,
 * and `AdmissionControl` sees only complete messages.
 */
export class ReadBudget {
  #used_bytes = 0;
  readonly #deferred: (() => void)[] = [];

  /** Returns whether a chunk may be scanned now. Otherwise `retry` is called in the next tick. */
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

  #renew(): void {
    this.#used_bytes = 0;
    for (const retry of this.#deferred.splice(0)) retry();
  }
}
