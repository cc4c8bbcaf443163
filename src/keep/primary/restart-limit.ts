/**
 * Limits a restart loop in which every run leaves files that must be set aside, as when a program replaces its
 * open database at each start. paxosd never deletes those files, so the loop would fill the disk.
 *
 * After a few such runs the node is ineligible for a time that grows with each further one. The copies then
 * grow only with the logarithm of the time, and a fault that ends by itself still needs no operator.
 */
import { durationText } from '../../core/types/duration.js';

/** The consecutive lost epochs, with files set aside between them, after which the first delay follows. */
const MAX_ATTEMPTS = 4;

const FIRST_DELAY_MS = 5 * 60_000;
const DELAY_FACTOR = 4;

/** This much time without a lost epoch, apart from the delay, ends the loop. */
const STEADY_MS = 10 * 60_000;

export class RestartLimit {
  readonly #now_ms: () => number;
  #attempts = 0;
  #set_aside = 0;
  /** The end of the last delay, or else the time of the last lost epoch. */
  #eligible_ms = -Infinity;
  #problem: string | undefined;

  constructor(now_ms = (): number => performance.now()) {
    this.#now_ms = now_ms;
  }

  /** Call when an epoch ends because of `cause`. `set_aside` is the number of copies on this machine. */
  onLostEpoch(cause: string, set_aside: number): void {
    const now_ms = this.#now_ms();
    const is_repeated = now_ms - this.#eligible_ms < STEADY_MS && set_aside > this.#set_aside;
    this.#attempts = is_repeated ? this.#attempts + 1 : 1;
    this.#set_aside = set_aside;
    const excess = this.#attempts - MAX_ATTEMPTS;
    const delay_ms = excess < 0 ? 0 : FIRST_DELAY_MS * DELAY_FACTOR ** excess;
    this.#eligible_ms = now_ms + delay_ms;
    this.#problem =
      `${this.#attempts} runs in a row left files to set aside, so the next waits ${durationText(delay_ms)}. ` +
      `Fix the cause and restart this node: ${cause}`;
  }

  /** Why the program must not start here now. */
  get problem(): string | undefined {
    return this.#now_ms() < this.#eligible_ms ? this.#problem : undefined;
  }
}
