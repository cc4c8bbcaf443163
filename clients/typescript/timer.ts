/** The maximum delay of a Node.js timer. A longer delay is treated as 1 ms. */
const MAX_TIMER_MS = 2 ** 31 - 1;

/**
 * A one-shot timer for any delay. `Infinity` never fires. Pending input is read before the callback runs, so
 * that a suspended or busy process does not time out on a response that has already arrived.
 */
export class Timer {
  readonly #callback: () => void;
  #left_ms: number;
  #part: NodeJS.Timeout | undefined;
  #last: NodeJS.Immediate | undefined;

  constructor(delay_ms: number, callback: () => void) {
    this.#left_ms = delay_ms;
    this.#callback = callback;
    if (delay_ms !== Infinity) this.#runPart();
  }

  stop(): void {
    clearTimeout(this.#part);
    clearImmediate(this.#last);
  }

  #runPart(): void {
    const part_ms = Math.min(this.#left_ms, MAX_TIMER_MS);
    this.#part = setTimeout(() => {
      this.#left_ms -= part_ms;
      if (this.#left_ms > 0) this.#runPart();
      // The event loop polls for I/O between timers and immediates.
      else this.#last = setImmediate(this.#callback);
    }, part_ms);
  }
}
