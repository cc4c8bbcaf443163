import { MAX_BATCH_DELAY_MS } from './bounds.js';
import type { After } from './ports.js';

/** The waits of the next group of records: for what rides with it, and for clients that come back. */
export class BatchTimers {
  readonly #after: After;
  readonly #begin: () => void;
  readonly #cancels = new Map<'ride' | 'gathering', () => void>();

  /** `begin` is told once, when the first of them is over. */
  constructor(after: After, begin: () => void) {
    this.#after = after;
    this.#begin = begin;
  }

  /** The group begins within this time. */
  within(wait_ms: number): void {
    const name = wait_ms >= MAX_BATCH_DELAY_MS ? 'ride' : 'gathering';
    if (this.#cancels.has(name)) return;
    const cancel = this.#after(wait_ms, () => {
      if (this.#cancels.get(name) !== cancel) return;
      this.clear();
      this.#begin();
    });
    this.#cancels.set(name, cancel);
  }

  clear(): void {
    if (this.#cancels.size === 0) return;
    for (const cancel of this.#cancels.values()) cancel();
    this.#cancels.clear();
  }
}
