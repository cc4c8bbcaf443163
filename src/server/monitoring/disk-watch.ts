import type { Log } from '../../common/logging.js';

const POLLS_PER_TIMEOUT = 4;

/** A flush seen in progress by this many polls has taken at least half of the leader timeout. */
const SLOW_POLLS = 3;

/** A flush that takes this long is reported before it completes, because it may never complete. */
const STUCK_MS = 10_000;

/** Minimum interval between warnings. */
const QUIET_MS = 60_000;

/**
 * Warns about a flush that takes more than half of the leader timeout.
 * It counts polls during a flush instead of reading a clock, so that a pause of this process is not
 * attributed to the disk.
 */
export class DiskWatch {
  readonly #leader_timeout_ms: number;
  readonly #log: Log;
  readonly #poll_ms: number;
  /** Runs only while there is a flush to time or a warning to delay. */
  #timer: NodeJS.Timeout | undefined;
  #flushing = false;
  /** Number of polls during the current flush. */
  #polls = 0;
  /** The slowest flush that has not been reported yet. */
  #slowest_ms = 0;
  #quiet_ms = 0;

  constructor({ leader_timeout_ms, log }: { readonly leader_timeout_ms: number; readonly log: Log }) {
    this.#leader_timeout_ms = leader_timeout_ms;
    this.#log = log;
    this.#poll_ms = leader_timeout_ms / POLLS_PER_TIMEOUT;
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  /** Call before a batch is written and flushed. */
  writing(): void {
    this.#timer ??= setInterval(() => this.poll(), this.#poll_ms).unref();
    this.#flushing = true;
    this.#polls = 0;
  }

  /** Call when the batch is durable. */
  durable(): void {
    this.#flushing = false;
  }

  /** Runs `POLLS_PER_TIMEOUT` times per leader timeout. */
  poll(): void {
    if (!this.#flushing && this.#slowest_ms === 0 && this.#quiet_ms <= 0) return this.stop();
    this.#quiet_ms -= this.#poll_ms;
    if (this.#flushing) this.#polls++;
    const flush_ms = Math.round(this.#polls * this.#poll_ms);
    const is_slow = this.#flushing && this.#polls >= SLOW_POLLS;
    if (is_slow) this.#slowest_ms = Math.max(this.#slowest_ms, flush_ms);
    if (this.#slowest_ms === 0 || this.#quiet_ms > 0) return;
    // Wait for the slow flush to complete, so that its full duration is reported.
    if (is_slow && flush_ms < STUCK_MS) return;
    this.#report(this.#slowest_ms);
    this.#slowest_ms = 0;
    this.#quiet_ms = QUIET_MS;
  }

  #report(flush_ms: number): void {
    const leader_timeout_ms = this.#leader_timeout_ms;
    const text =
      `the disk took about ${flush_ms} ms to flush a write. Such delays slow down writes, and can move the ` +
      'leadership. If they recur, use a faster disk';
    this.#log('warn', 'slow-disk', text, { flush_ms, leader_timeout_ms });
  }
}
