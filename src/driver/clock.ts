/**
 * A monotonic millisecond clock that is frozen while the driver handles or sends a batch of messages. One
 * timestamp is enough for a batch, and reading the system clock costs as much as a step of the core.
 */
export class Clock {
  readonly #read_ms: () => number;
  #frozen = false;
  #now_ms: number | undefined;

  /** The wall clock, which continues while the machine is suspended. A simulated clock stands in for both. */
  readonly wall_ms: () => number;

  constructor(read_ms?: () => number) {
    this.#read_ms = read_ms ?? ((): number => performance.now());
    this.wall_ms = read_ms === undefined ? Date.now : this.now_ms;
  }

  readonly now_ms = (): number => {
    if (!this.#frozen) return this.#read_ms();
    this.#now_ms ??= this.#read_ms();
    return this.#now_ms;
  };

  /** Runs `work` with the clock frozen at its first reading. */
  during(work: () => void): void {
    if (this.#frozen) return work();
    this.#frozen = true;
    try {
      work();
    } finally {
      this.#frozen = false;
      this.#now_ms = undefined;
    }
  }
}
