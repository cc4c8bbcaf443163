import { setImmediate as nextTick } from 'node:timers/promises';

/** Spreads expensive steps that become due together over several ticks, so that heartbeats are sent between them. */
export class Turns {
  #last: Promise<void> = Promise.resolve();

  /** Resolves for one caller per tick, in the order of the calls. */
  next(): Promise<void> {
    this.#last = this.#last.then(() => nextTick());
    return this.#last;
  }
}
