import { TIMER_NAMES, type TimerName } from '../core/types/event.js';
import type { Ports } from './ports.js';
import type { After } from '../common/platform.js';

/**
 * These timers fire when a peer has not responded. After this process was paused they expire before the
 * queued datagrams are read, so the sockets are drained before such a timer fires (spec.md, "Liveness").
 */
const FAILURE_DETECTION_TIMERS: ReadonlySet<TimerName> = new Set([
  'leader',
  'election',
  'try',
  'progress',
  'catch-up',
  'hand-over',
]);

/** These timers repeat at a fixed interval and only send messages, so an early expiry is harmless. */
const PERIODIC_TIMERS: ReadonlySet<TimerName> = new Set(['heartbeat', 'accept']);

export interface TimersOptions extends Pick<Ports, 'drain' | 'random'> {
  onTimer(timer: TimerName): void;
  readonly after: After;
  readonly atNextTick?: After | undefined;
  readonly heartbeat_ms: number;
  /** A monotonic clock. */
  readonly now_ms: () => number;
}

interface Timer {
  /** Undefined while the timer is cleared. */
  deadline_ms: number | undefined;
  /** Cancels the underlying timeout. That may expire before the deadline, and is then rearmed. */
  cancel: (() => void) | undefined;
  /** When the underlying timeout expires. */
  wakes_ms: number;
}

/**
 * The agent's timers. Every message from the leader restarts one, so restarting is cheap: it only moves the
 * deadline, which the underlying timeout checks when it expires.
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

  /** Starts or restarts a timer with a random duration within the range. */
  set(name: TimerName, min_ms: number, max_ms: number): void {
    const timer = this.#timers.get(name);
    if (timer === undefined || this.#stopped) return;
    const { now_ms, atNextTick } = this.#options;
    timer.deadline_ms = now_ms() + min_ms + this.#options.random() * (max_ms - min_ms);
    if (atNextTick !== undefined && PERIODIC_TIMERS.has(name)) {
      timer.cancel?.();
      timer.cancel = atNextTick(min_ms, () => this.expire(name));
    } else if (timer.cancel === undefined || timer.wakes_ms > timer.deadline_ms) this.#arm(name, timer);
  }

  /** Like `set`, but even a periodic timer does not expire early. */
  setExactly(name: TimerName, ms: number): void {
    const timer = this.#timers.get(name);
    if (timer === undefined || this.#stopped) return;
    timer.deadline_ms = this.#options.now_ms() + ms;
    this.#arm(name, timer);
  }

  isRunning(name: TimerName): boolean {
    return this.#timers.get(name)?.deadline_ms !== undefined;
  }

  clear(name: TimerName): void {
    const timer = this.#timers.get(name);
    if (timer !== undefined) timer.deadline_ms = undefined;
  }

  /** Fires a running timer immediately. */
  expire(name: TimerName): void {
    const timer = this.#timers.get(name);
    if (timer?.deadline_ms !== undefined) this.#fire(name, timer);
  }

  /** Stops all timers permanently. */
  stop(): void {
    this.#stopped = true;
    for (const timer of this.#timers.values()) {
      timer.cancel?.();
      timer.deadline_ms = undefined;
    }
  }

  #arm(name: TimerName, timer: Timer): void {
    timer.cancel?.();
    const { after, atNextTick, heartbeat_ms, now_ms } = this.#options;
    const deadline_ms = timer.deadline_ms ?? 0;
    const wait_ms = Math.max(0, deadline_ms - now_ms());
    const wake = (): void => this.#wake(name, timer);
    timer.wakes_ms = deadline_ms;
    // Each heartbeat moves the leader timer's deadline, so a wake-up of its own would nearly always be in vain.
    // It shares the ticks of the greetings until the deadline is less than one interval away.
    const shares_ticks = name === 'leader' && atNextTick !== undefined && wait_ms > heartbeat_ms;
    timer.cancel = shares_ticks ? atNextTick(heartbeat_ms, wake) : after(wait_ms, wake);
  }

  #wake(name: TimerName, timer: Timer): void {
    timer.cancel = undefined;
    timer.wakes_ms = Infinity;
    if (timer.deadline_ms === undefined || this.#stopped) return;
    if (!this.#isDue(timer)) return this.#arm(name, timer);
    if (!FAILURE_DETECTION_TIMERS.has(name)) return this.#fire(name, timer);
    const deadline_ms = timer.deadline_ms;
    this.#options.drain(() => {
      // A drained message may have restarted or cleared the timer, in which case the peer did respond.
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
