/**
 * Measures how long the journal's flushes take, so that timeouts can allow for disks that are slow on every
 * node (spec.md, "Slow machines"). `PaceMonitor` needs seconds for its verdict, while a leader would step
 * down after one.
 */

/** The slowest of this many flushes counts, as long as it is this recent. */
const RECENT_FLUSHES = 4;
const RECENT_MS = 60_000;

/**
 * A slower disk has failed for all practical purposes. This bounds every timeout that is derived from the
 * time.
 */
const MAX_FLUSH_MS = 5_000;

/** The timeouts allow for shorter flushes anyway. */
const MIN_FLUSH_MS = 100;

export class FlushTimes {
  readonly #now_ms: () => number;
  #started_ms: number | undefined;
  /** The last slow flush that no slower one has superseded, and the number of flushes since. */
  #slowest = { took_ms: 0, at_ms: -Infinity, later: 0 };

  constructor(now_ms: () => number) {
    this.#now_ms = now_ms;
  }

  writing(): void {
    this.#started_ms = this.#now_ms();
  }

  durable(): void {
    const at_ms = this.#now_ms();
    const took_ms = at_ms - (this.#started_ms ?? at_ms);
    this.#started_ms = undefined;
    this.#slowest.later++;
    if (took_ms >= Math.max(MIN_FLUSH_MS, this.#recent_ms)) this.#slowest = { took_ms, at_ms, later: 0 };
  }

  get #recent_ms(): number {
    const { took_ms, at_ms, later } = this.#slowest;
    return later < RECENT_FLUSHES && this.#now_ms() - at_ms < RECENT_MS ? took_ms : 0;
  }

  /** The time that a flush may take now, including the one in progress; 0 for a fast disk. */
  get flush_ms(): number {
    const running_ms = this.#started_ms === undefined ? 0 : this.#now_ms() - this.#started_ms;
    const flush_ms = Math.max(running_ms, this.#recent_ms);
    return flush_ms < MIN_FLUSH_MS ? 0 : Math.round(Math.min(flush_ms, MAX_FLUSH_MS));
  }
}

/**
 * Returns the time in which the fastest `quorum` of the running voters completes a flush, or 0 if fewer are
 * running. No other leader could commit sooner.
 */
export function quorumFlush_ms(flushes_ms: readonly number[], quorum: number): number {
  return Math.min(flushes_ms.toSorted((a, b) => a - b)[quorum - 1] ?? 0, MAX_FLUSH_MS);
}
