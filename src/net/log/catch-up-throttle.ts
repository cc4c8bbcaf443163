/** The size of one log read; `bytes` is approximate. */
export interface ReadBatch {
  readonly entries: number;
  readonly bytes: number;
}

/**
 * Minimum time per full batch while clients are waiting. With 256 entries per batch, this limits catch-up to
 * 56,000 entries per second, which reduces its impact on clients.
 */
export const BATCH_MS = 4.6;

/**
 * Batches are sent in bursts of over a thousand entries, until a pause of this length has accrued. A short
 * pause after each batch costs both nodes more because of CPU cache misses.
 */
export const LEAST_PAUSE_MS = 25;

/** Limit on carried-over time. It compensates for a late timer but not for an idle period. */
const MAX_CREDIT_MS = 20;

/** The fraction by which the throttled rate must exceed the log's growth. */
const LEAST_GAIN = 1 / 8;

export interface CatchUpThrottleOptions {
  /** Whether clients are waiting for responses from this node. */
  readonly isBusy: () => boolean;
  /** Monotonic clock. */
  readonly now_ms: () => number;
}

/**
 * Limits the rate at which a busy node streams its log to a lagging peer or log reader. The limit is lifted
 * while no client is waiting, when less than a batch is missing, and when the log grows so fast that the
 * reader would barely catch up. Growth is evaluated after each range, which comprises all entries missing at
 * its start. A peer usually needs only one range, since it receives newly chosen entries directly.
 */
export class CatchUpThrottle {
  readonly #full: ReadBatch;
  readonly #options: CatchUpThrottleOptions;
  /** The time at which all reads so far would have completed at the throttled rate. */
  #due_ms = -Infinity;
  /** The current range: its size, remaining entries, start time, and nominal duration so far. */
  #range = 0;
  #left = 0;
  #began_ms = 0;
  #worth_ms = 0;
  #suffices = true;

  constructor(full: ReadBatch, options: CatchUpThrottleOptions) {
    this.#full = full;
    this.#options = options;
  }

  /**
   * Returns the delay before the next batch, given the last `read` and the number of entries still missing.
   */
  wait_ms(read: ReadBatch, lacking: number): number {
    const share = Math.max(read.entries / this.#full.entries, read.bytes / this.#full.bytes);
    const now_ms = this.#options.now_ms();
    this.#due_ms = Math.max(this.#due_ms, now_ms - MAX_CREDIT_MS) + share * BATCH_MS;
    this.#worth_ms += share * BATCH_MS;
    this.#left -= read.entries;
    const is_near = lacking < this.#full.entries;
    if (is_near || this.#left <= 0) this.#startRange(is_near ? 0 : lacking, now_ms);
    if (is_near || !this.#suffices) this.#due_ms = now_ms;
    const owed_ms = this.#due_ms - now_ms;
    if (owed_ms < LEAST_PAUSE_MS) return 0;
    if (this.#options.isBusy()) return owed_ms;
    // Keep one pause due, so that it starts as soon as a client is waiting.
    this.#due_ms = now_ms + LEAST_PAUSE_MS;
    return 0;
  }

  /** Starts the next range. `lacking` equals the log's growth during the previous one. */
  #startRange(lacking: number, now_ms: number): void {
    const at_pace = (this.#range * (now_ms - this.#began_ms)) / this.#worth_ms;
    this.#suffices = this.#range === 0 || lacking <= at_pace * (1 - LEAST_GAIN);
    this.#range = lacking;
    this.#left = lacking;
    this.#began_ms = now_ms;
    this.#worth_ms = 0;
  }
}
