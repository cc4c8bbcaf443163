import type { Decree } from '../../../src/core/types/decree.js';
import { textOf } from '../../../src/core/types/value.js';
import { mustHold } from '../report/failure.js';

/** How an entry begins by which the time is logged. */
const TIME = /^\{"time_ms":(\d+)[,}]/;

/** How far a time may be ahead that is logged by timers that run fast while nobody sets them. */
const TOLERANCE_MS = 30_000;

/** The time of each entry, worked out from the chosen log alone (faults.md, invariant 16). */
export class Times {
  /** Of each entry; 0: nobody had logged any. */
  readonly #times: number[] = [];
  #began_ms = 0;

  /** `right_ms`: what it is; undefined: the clocks of a majority may be off. */
  fold(decree: Decree, right_ms: number | undefined): void {
    const isOwn = decree.id === 0 && decree.no === 0 && !decree.noset;
    const [, said] = (isOwn && TIME.exec(textOf(decree.value))) || [];
    const time_ms = Number(said ?? 0);
    const entry = this.#times.length;
    mustHold(
      right_ms === undefined || time_ms <= right_ms + TOLERANCE_MS,
      '16 time',
      () => `entry ${entry} says that it is ${time_ms}, and it is ${right_ms ?? 0}`,
    );
    this.#began_ms ||= time_ms;
    this.#times.push(Math.max(this.#times.at(-1) ?? 0, time_ms));
  }

  /** What an application has to be told with an entry. */
  of(entry: number): number {
    return this.#times[entry] || this.#began_ms;
  }

  /** An application is told the time with an entry; or with a read, after all entries below this one. */
  mustBe(entry: number, time_ms: number, is_read: boolean): void {
    const due = this.of(is_read ? entry - 1 : entry);
    mustHold(
      is_read ? time_ms >= due : time_ms === due,
      '16 time',
      () =>
        `an application is told ${time_ms} at ${is_read ? 'a read behind ' : ''}entry ${entry}, and ${due} is logged`,
    );
  }
}
