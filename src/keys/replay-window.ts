/** The number of recent counters that are tracked. Older counters are treated as replays. */
export const WINDOW = 1_024;

/**
 * Tracks received counters to detect replays. Counters that differ by a multiple of `WINDOW` share a slot;
 * storing one implies that the earlier ones have left the window.
 */
export class ReplayWindow {
  readonly #received = new Float64Array(WINDOW).fill(-1);
  #highest = -1;

  /** The highest counter received, or −1. */
  get highest(): number {
    return this.#highest;
  }

  /** Whether `counter` is inside the window and has not been received. */
  isNew(counter: number): boolean {
    return counter > this.#highest - WINDOW && this.#received[counter % WINDOW] !== counter;
  }

  /** Records the counter of an authenticated datagram. */
  mark(counter: number): void {
    this.#received[counter % WINDOW] = counter;
    if (counter > this.#highest) this.#highest = counter;
  }
}
