import type { Durations } from '../../common/durations.js';

/** As many groups as entries can be in flight. If there are more, the rest gets the time of the latest group. */
const MAX_GROUPS = 1024;

/**
 * How long entries take from one point of their way to another. They pass both in order and in groups, so that one look at the
 * clock serves a whole group, and still each entry counts.
 */
export class StageTimer {
  /** The groups on the way, as a ring: below which entry each ends, and when it came. */
  readonly #ends = new Float64Array(MAX_GROUPS);
  readonly #came_ms = new Float64Array(MAX_GROUPS);
  #first = 0;
  #groups = 0;
  /** Entries below it have come, and have gone. */
  #came = 0;
  #gone = 0;

  /** Nothing is on its way: what comes next begins here. */
  restart(at: number): void {
    this.#groups = 0;
    this.#came = this.#gone = at;
  }

  /** All entries below `end` have come. */
  enter(end: number, now_ms: number): void {
    if (end <= this.#came) return;
    this.#came = end;
    if (this.#groups < MAX_GROUPS) {
      const place = (this.#first + this.#groups++) % MAX_GROUPS;
      this.#came_ms[place] = now_ms;
      this.#ends[place] = end;
    } else this.#ends[(this.#first + MAX_GROUPS - 1) % MAX_GROUPS] = end;
  }

  /** All entries below `end` are through. */
  leave(end: number, now_ms: number, durations: Durations): void {
    while (this.#groups > 0 && this.#gone < end) {
      const group_end = this.#ends[this.#first] ?? 0;
      const upto = Math.min(end, group_end);
      durations.note(now_ms - (this.#came_ms[this.#first] ?? now_ms), upto - this.#gone);
      this.#gone = upto;
      if (upto < group_end) return;
      this.#first = (this.#first + 1) % MAX_GROUPS;
      this.#groups--;
    }
  }

  /** Below which entry all have come, and all have gone. */
  get came(): number {
    return this.#came;
  }

  get gone(): number {
    return this.#gone;
  }
}
