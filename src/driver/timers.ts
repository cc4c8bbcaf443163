import { TIMER_NAMES, type TimerName } from '../core/types/event.js';
import type { After, Ports } from './ports.js';

/**
 * These timers fire when a node has been silent. After a pause of this process they are due before it has read the datagrams
 * that queued meanwhile, so it drains the sockets before it believes the timer (spec.md, "Liveness").
 */
const FAILURE_DETECTION_TIMERS: ReadonlySet<TimerName> = new Set([
  'leader',
  'election',
  'try',
  'progress',
  'catch-up',
  'hand-over',
]);

export interface TimersOptions extends Pick<Ports, 'drain' | 'random'> {
  onTimer(timer: TimerName): void;
  readonly after: After;
  /** Milliseconds of a clock that never goes back. */
  readonly now_ms: () => number;
}

interface Timer {
  /** When it is due; undefined when it is off. */
  deadline_ms: number | undefined;
  /** Cancels the wait under way, which may end before the deadline; then the timer looks again. */
  cancel: (() => void) | undefined;
  /** When that wait ends. */
  wakes_ms: number;
}

/**
 * The agent's timers. Setting one anew is cheap, as a leader's every message does it: only the deadline moves, and the
 * wait under way is left to find out when it ends.
 */
export class Timers {
  readonly #options: TimersOptions;
  readonly #timers = new Map<TimerName, Timer>();
  #stopped = false;

  constructor(options: TimersOptions) {
    this.#options = options;
    for (const name of TIMER_NAMES) {
      this.#timers.set(name, { deadline_ms: undefined, cancel: undefined, wakes_ms: Infinity });
    }
  }

  /** Starts a timer, or starts it anew, at a random time within the range. */
  set(name: TimerName, min_ms: number, max_ms: number): void {
    const timer = this.#timers.get(name);
    if (timer === undefined || this.#stopped) return;
    timer.deadline_ms = this.#options.now_ms() + min_ms + this.#options.random() * (max_ms - min_ms);
    if (timer.cancel === undefined || timer.wakes_ms > timer.deadline_ms) this.#arm(name, timer);
  }

  clear(name: TimerName): void {
    const timer = this.#timers.get(name);
    if (timer !== undefined) timer.deadline_ms = undefined;
  }

  /** Has a timer that runs fire now: there is no more to wait for. */
  expire(name: TimerName): void {
    const timer = this.#timers.get(name);
    if (timer?.deadline_ms !== undefined) this.#fire(name, timer);
  }

  /** Ends all timers for good. */
  stop(): void {
    this.#stopped = true;
    for (const timer of this.#timers.values()) {
      timer.cancel?.();
      timer.deadline_ms = undefined;
    }
  }

  #arm(name: TimerName, timer: Timer): void {
    timer.cancel?.();
    const { after, now_ms } = this.#options;
    const deadline_ms = timer.deadline_ms ?? 0;
    timer.wakes_ms = deadline_ms;
    timer.cancel = after(Math.max(0, deadline_ms - now_ms()), () => this.#wake(name, timer));
  }

  #wake(name: TimerName, timer: Timer): void {
    timer.cancel = undefined;
    timer.wakes_ms = Infinity;
    if (timer.deadline_ms === undefined || this.#stopped) return;
    if (!this.#isDue(timer)) return this.#arm(name, timer);
    if (!FAILURE_DETECTION_TIMERS.has(name)) return this.#fire(name, timer);
    const deadline_ms = timer.deadline_ms;
    this.#options.drain(() => {
      // A drained message may have set the timer anew, or cleared it: then the node was not silent.
      if (timer.deadline_ms === deadline_ms && !this.#stopped) this.#fire(name, timer);
      else if (timer.deadline_ms !== undefined && timer.cancel === undefined) this.#arm(name, timer);
    });
  }

  #isDue(timer: Timer): boolean {
    return timer.deadline_ms !== undefined && timer.deadline_ms <= this.#options.now_ms();
  }

  #fire(name: TimerName, timer: Timer): void {
    timer.deadline_ms = undefined;
    this.#options.onTimer(name);
  }
}
