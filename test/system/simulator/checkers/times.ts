import type { Decree } from '../../../../src/core/types/decree.js';
import { textOf } from '../../../../src/core/types/value.js';
import { mustHold } from '../report/failure.js';

/** Matches the start of a system entry. */
const TIME = /^\{"time_ms":(\d+)[,}]/;

/** How far the logged time may be ahead because of fast timers that are not corrected. */
const TOLERANCE_MS = 30_000;

/** Derives the time of each entry from the chosen log alone (test/system/faults/README.md, invariant 16). */
export class Times {
  /** By entry; 0 before the first logged time. */
  readonly #times: number[] = [];
  #began_ms = 0;

  /** `right_ms` is the true time; undefined if a majority of the clocks may be wrong. */
  fold(decree: Decree, right_ms: number | undefined): void {
    const is_own = decree.id === 0 && decree.no === 0 && !decree.noset;
    const [, logged] = (is_own && TIME.exec(textOf(decree.value))) || [];
    const time_ms = Number(logged ?? 0);
    const entry = this.#times.length;
    mustHold(
      right_ms === undefined || time_ms <= right_ms + TOLERANCE_MS,
      '16 time',
      () => `entry ${entry} has time ${time_ms}, but the true time is ${right_ms ?? 0}`,
    );
    this.#began_ms ||= time_ms;
    this.#times.push(Math.max(this.#times.at(-1) ?? 0, time_ms));
  }

  /** The time that an application must receive with an entry. */
  of(entry: number): number {
    return this.#times[entry] || this.#began_ms;
  }

  /** Checks the time sent with an entry, or with a read after the entries below `entry`. */
  mustBe(entry: number, time_ms: number, is_read: boolean): void {
    const due = this.of(is_read ? entry - 1 : entry);
    mustHold(
      is_read ? time_ms >= due : time_ms === due,
      '16 time',
      () =>
        `an application receives time ${time_ms} at ${is_read ? 'a read after ' : ''}entry ${entry}, but ${due} is logged`,
    );
  }
}
