import { setImmediate as nextTick } from 'node:timers/promises';

/** Spreads expensive steps that become due together over several ticks, so that heartbeats are sent between them. */
export class Turns {
  #last: Promise<void> = Promise.resolve();
  /** The number of further callers that share `#last`. */
  #places = 0;

  constructor(private readonly group_size = 1) {}

  /** Resolves in the order of the calls. Each group of callers proceeds at least one tick after the previous one began. */
  next(): Promise<void> {
    if (this.#places === 0) {
      this.#last = this.#last.then(() => nextTick());
      this.#places = this.group_size;
    }
    this.#places--;
    return this.#last;
  }
}
