/**
 * The shared timer of a node's periodic work. A wake-up finds cold caches and costs more than most periodic
 * tasks, so tasks run at the multiples of their period, and those that are due together share one wake-up.
 */

export interface TicksOptions {
  /** A monotonic clock. */
  readonly now_ms: () => number;
  /** Sets a timer and returns a function that cancels it. */
  readonly after: (ms: number, done: () => void) => () => void;
}

interface Tick {
  readonly tasks: Set<() => void>;
  readonly cancel: () => void;
}

export class Ticks {
  readonly #options: TicksOptions;
  /** The pending ticks, by time. */
  readonly #pending = new Map<number, Tick>();
  /** The time of the latest tick. A timer may expire slightly early, and must not repeat its tick then. */
  #last_ms = -Infinity;

  constructor(options: TicksOptions) {
    this.#options = options;
  }

  /** Calls `done` at the next multiple of `period_ms`. Returns a function that cancels the call. */
  readonly next = (period_ms: number, done: () => void): (() => void) => {
    const now_ms = this.#options.now_ms();
    const at_ms = (Math.floor(Math.max(now_ms, this.#last_ms) / period_ms) + 1) * period_ms;
    const tick = this.#pending.get(at_ms) ?? this.#add(at_ms, at_ms - now_ms);
    const task = (): void => done();
    tick.tasks.add(task);
    return () => {
      tick.tasks.delete(task);
      if (tick.tasks.size > 0 || this.#pending.get(at_ms) !== tick) return;
      this.#pending.delete(at_ms);
      tick.cancel();
    };
  };

  /**
   * Calls `run` at every multiple of `period_ms`, without making up for missed ones, until it is cancelled.
   */
  readonly every = (period_ms: number, run: () => void): (() => void) => {
    const repeat = (): void => {
      cancel = this.next(period_ms, repeat);
      run();
    };
    let cancel = this.next(period_ms, repeat);
    return () => cancel();
  };

  #add(at_ms: number, wait_ms: number): Tick {
    const tasks = new Set<() => void>();
    const cancel = this.#options.after(wait_ms, () => {
      this.#pending.delete(at_ms);
      this.#last_ms = Math.max(this.#last_ms, at_ms);
      for (const task of tasks) task();
    });
    const tick = { tasks, cancel };
    this.#pending.set(at_ms, tick);
    return tick;
  }
}

/**
 * The ticks of this process, which do not keep it alive. They are counted from the Unix epoch, so nodes with
 * synchronized clocks send and receive their periodic messages together. Nothing else depends on that.
 */
export const { next: atNextTick, every: atEveryTick } = new Ticks({
  now_ms: () => performance.timeOrigin + performance.now(),
  after: (ms, done) => {
    const timer = setTimeout(done, Math.ceil(ms)).unref();
    return () => clearTimeout(timer);
  },
});
