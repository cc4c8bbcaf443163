/** The true time at which every run starts. */
const EPOCH_MS = Date.parse('2027-01-12T09:00:00Z');

/** A machine's wall clock, as its offset from the true time. */
export interface WallClock {
  offset_ms: number;
}

/** A simulated process. Once it is killed, none of its timers fires and it receives no response. */
export class Process {
  is_alive = true;
  readonly children: Process[] = [];
  onExit: () => void = () => undefined;

  constructor(
    readonly name: string,
    readonly clock: WallClock = { offset_ms: 0 },
  ) {}

  kill(): void {
    if (!this.is_alive) return;
    this.is_alive = false;
    for (const child of this.children) child.kill();
    this.onExit();
  }
}

export interface Timer {
  due_ms: number;
  readonly process: Process;
  readonly callback: () => void;
}

/**
 * Runs timers in virtual time. All I/O in the sandbox completes through a timer or in a microtask, so a run is
 * deterministic, and the microtasks that follow a timer belong to that timer's process.
 */
export class Scheduler {
  current = new Process('test');
  /** Ordered by due time, then by creation. */
  readonly #timers: Timer[] = [];

  /** `now_ms` is the true time. */
  constructor(public now_ms = EPOCH_MS) {}

  /** The time on the wall clock of the current process. */
  get wall_ms(): number {
    return this.now_ms + this.current.clock.offset_ms;
  }

  after(delay_ms: number, process: Process, callback: () => void): Timer {
    const timer = { due_ms: this.now_ms + Math.ceil(delay_ms), process, callback };
    this.#timers.splice(this.#timers.findLastIndex(({ due_ms }) => due_ms <= timer.due_ms) + 1, 0, timer);
    return timer;
  }

  cancel(timer: Timer): void {
    const index = this.#timers.indexOf(timer);
    if (index >= 0) this.#timers.splice(index, 1);
  }

  /** Advances all clocks and postpones all timers, so that idle days cost nothing. */
  skip(duration_ms: number): void {
    this.now_ms += duration_ms;
    for (const timer of this.#timers) timer.due_ms += duration_ms;
  }

  /** Runs timers until `isDone`, or for `limit_ms`. Returns the last result of `isDone`. */
  async run(limit_ms: number, isDone: () => boolean): Promise<boolean> {
    const end_ms = this.now_ms + limit_ms;
    while (!isDone()) {
      const [timer] = this.#timers;
      if (timer === undefined || timer.due_ms > end_ms) {
        this.now_ms = end_ms;
        return false;
      }
      this.#timers.shift();
      if (!timer.process.is_alive) continue;
      this.now_ms = timer.due_ms;
      this.current = timer.process;
      // Called from a microtask, the second callback runs only after the microtask queue is empty.
      await Promise.resolve().then(timer.callback);
      await new Promise<void>((resolve) => process.nextTick(resolve));
    }
    return true;
  }
}
