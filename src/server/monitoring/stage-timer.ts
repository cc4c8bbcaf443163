import type { Durations } from '../../common/durations.js';

/**
 * Equals the maximum number of entries in flight. Further entries join the newest group and share its time.
 */
const MAX_GROUPS = 1024;

/**
 * Measures the latency of entries between two stages. Entries pass both stages in order and in groups, so one
 * clock reading serves a group while each entry is still counted.
 */
export class StageTimer {
  /** Ring buffer of the groups in progress: the end index and the arrival time of each. */
  readonly #ends = new Float64Array(MAX_GROUPS);
  readonly #entered_ms = new Float64Array(MAX_GROUPS);
  #first = 0;
  #groups = 0;
  /** Entries below `#entered` have entered, and those below `#gone` have left. */
  #entered = 0;
  #gone = 0;

  /** Discards the groups in progress and continues at entry `at`. */
  restart(at: number): void {
    this.#groups = 0;
    this.#entered = at;
    this.#gone = at;
  }

  /** All entries below `end` have reached the first stage. */
  enter(end: number, now_ms: number): void {
    if (end <= this.#entered) return;
    this.#entered = end;
    if (this.#groups < MAX_GROUPS) {
      const place = (this.#first + this.#groups) % MAX_GROUPS;
      this.#groups++;
      this.#entered_ms[place] = now_ms;
      this.#ends[place] = end;
    } else this.#ends[(this.#first + MAX_GROUPS - 1) % MAX_GROUPS] = end;
  }

  /** All entries below `end` have reached the second stage. Adds their latencies to `durations`. */
  leave(end: number, now_ms: number, durations: Durations): void {
    while (this.#groups > 0 && this.#gone < end) {
      const group_end = this.#ends[this.#first] ?? 0;
      const upto = Math.min(end, group_end);
      durations.note(now_ms - (this.#entered_ms[this.#first] ?? now_ms), upto - this.#gone);
      this.#gone = upto;
      if (upto < group_end) return;
      this.#first = (this.#first + 1) % MAX_GROUPS;
      this.#groups--;
    }
  }

  /** Entries below `entered` have entered, and those below `gone` have left. */
  get entered(): number {
    return this.#entered;
  }

  get gone(): number {
    return this.#gone;
  }
}
