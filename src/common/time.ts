import { afterTimeout, type After } from './platform.js';
import { atNextTick } from './ticks.js';

/** The clocks and timers of a node. The simulator and the unit tests supply virtual ones. */
export interface Time {
  /** A monotonic clock. */
  readonly now_ms: () => number;
  /** The wall clock, in Unix time. It may jump in either direction. */
  readonly wall_ms: () => number;
  readonly after: After;
  /** The timer of periodic work; see `Ticks.next`. */
  readonly atNextTick: After;
}

export const SYSTEM_TIME: Time = {
  now_ms: () => performance.now(),
  wall_ms: Date.now,
  after: afterTimeout,
  atNextTick,
};
