import { Ticks } from '../../src/common/ticks.js';
import type { After } from '../../src/common/platform.js';
import { Schedule } from '../system/simulator/world/schedule.js';
import type { Time } from '../../src/common/time.js';

/** Timers and ticks in virtual time. */
export class VirtualTicks {
  readonly #schedule = new Schedule();
  readonly #error_ms: number;
  /** The time of each expiry of a timer. */
  readonly wakeups: number[] = [];

  /** Every timer expires `error_ms` late. */
  constructor(error_ms = 0) {
    this.#error_ms = error_ms;
  }

  get now_ms(): number {
    return this.#schedule.now_ms;
  }

  readonly after: After = (ms, done) => {
    const event = this.#schedule.after(ms + this.#error_ms, () => {
      this.wakeups.push(this.now_ms);
      done();
    });
    return () => void (event.cancelled = true);
  };

  readonly ticks = new Ticks({ now_ms: () => this.now_ms, after: this.after });

  /** The wall clock equals the monotonic one. */
  readonly time: Time = {
    now_ms: () => this.now_ms,
    wall_ms: () => this.now_ms,
    after: this.after,
    atNextTick: this.ticks.next,
  };

  runUntil(end_ms: number): void {
    while (this.#schedule.step(end_ms));
  }
}
