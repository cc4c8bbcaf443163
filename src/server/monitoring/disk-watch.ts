import type { Log } from '../../common/logging.js';

/** How often the disk is looked at within a leader timeout. */
const POLLS_PER_TIMEOUT = 4;

/** A flush that is found under way so often has taken half of a leader timeout: little is left for all that waits for it. */
const SLOW_POLLS = 3;

/** A new leader needs some flushes in a row, its own and others', before it can show that it lives. */
const TIMEOUT_PER_FLUSH = 5;

/** A flush that takes this long is told of before it ends; it may never do so. */
const STUCK_MS = 10_000;

/** A slow disk stays slow: one line in this time is enough. */
const QUIET_MS = 60_000;

/**
 * Names a disk that is too slow for the leader timeout, since all that one sees of it otherwise is that leaders come
 * and go. It counts how often it finds the same flush under way, and never looks at a clock: so the time in which this
 * process stood still isn't blamed on the disk.
 */
export class DiskWatch {
  readonly #leader_timeout_ms: number;
  readonly #log: Log;
  readonly #poll_ms: number;
  readonly #timer: NodeJS.Timeout;
  #flushing = false;
  /** Of the flush that is under way. */
  #polls = 0;
  /** The slowest flush that wasn't told of. */
  #slowest_ms = 0;
  #quiet_ms = 0;

  constructor({ leader_timeout_ms, log }: { readonly leader_timeout_ms: number; readonly log: Log }) {
    this.#leader_timeout_ms = leader_timeout_ms;
    this.#log = log;
    this.#poll_ms = leader_timeout_ms / POLLS_PER_TIMEOUT;
    this.#timer = setInterval(() => this.poll(), this.#poll_ms).unref();
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  /** Something is about to be written and flushed. */
  writing(): void {
    this.#flushing = true;
    this.#polls = 0;
  }

  /** It is on the disk. */
  durable(): void {
    this.#flushing = false;
  }

  /** Is called LOOKS_PER_TIMEOUT times in a leader timeout. */
  poll(): void {
    this.#quiet_ms -= this.#poll_ms;
    if (this.#flushing) this.#polls++;
    const flush_ms = Math.round(this.#polls * this.#poll_ms);
    const isSlow = this.#flushing && this.#polls >= SLOW_POLLS;
    if (isSlow) this.#slowest_ms = Math.max(this.#slowest_ms, flush_ms);
    if (this.#slowest_ms === 0 || this.#quiet_ms > 0) return;
    // While the slowest is under way it grows.
    if (isSlow && flush_ms < STUCK_MS) return;
    this.#report(this.#slowest_ms);
    this.#slowest_ms = 0;
    this.#quiet_ms = QUIET_MS;
  }

  #report(flush_ms: number): void {
    const leader_timeout_ms = this.#leader_timeout_ms;
    const enough_ms = rounded(flush_ms * TIMEOUT_PER_FLUSH);
    const text =
      `the disk took about ${flush_ms} ms to make a write durable, which is too slow for a leader timeout of ` +
      `${leader_timeout_ms} ms: leaders may be given up though they live. Use a faster disk, or start all nodes ` +
      `with --leader-timeout-ms ${enough_ms}`;
    this.#log('warn', 'slow-disk', text, { flush_ms, leader_timeout_ms });
  }
}

/** Up to the next number that people would write down. */
function rounded(ms: number): number {
  const unit = 10 ** Math.max(0, Math.floor(Math.log10(ms)) - 1);
  return Math.ceil(ms / unit) * unit;
}
