/**
 * A clock in milliseconds that never goes back, and stands while the driver handles messages that came at once, or sends those that
 * leave at once: it is one time for them, and asking the system for the time costs as much as a step of the core.
 */
export class Clock {
  readonly #read_ms: () => number;
  #frozen = false;
  #now_ms: number | undefined;

  constructor(read_ms = (): number => performance.now()) {
    this.#read_ms = read_ms;
  }

  readonly now_ms = (): number => {
    if (!this.#frozen) return this.#read_ms();
    return (this.#now_ms ??= this.#read_ms());
  };

  /** Does this, and stands from the first look at it on until that is done. */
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
