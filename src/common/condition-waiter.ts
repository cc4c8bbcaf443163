import type { After } from './platform.js';

interface Wait {
  readonly isOver: () => boolean;
  readonly end: (is_over: boolean) => void;
}

/** Waits for conditions. Code that changes the underlying state must call `poll`. */
export class ConditionWaiter {
  readonly #waits = new Set<Wait>();

  constructor(private readonly after: After) {}

  /** Resolves to whether `isOver` became true before the timeout. */
  waitFor(isOver: () => boolean, timeout_ms: number): Promise<boolean> {
    if (isOver()) return Promise.resolve(true);
    return new Promise((resolve) => {
      const end = (over: boolean): void => {
        this.#waits.delete(wait);
        cancel();
        resolve(over);
      };
      const wait = { isOver, end };
      const cancel = this.after(timeout_ms, () => end(false));
      this.#waits.add(wait);
    });
  }

  poll(): void {
    if (this.#waits.size === 0) return;
    for (const wait of [...this.#waits]) if (wait.isOver()) wait.end(true);
  }

  /** Resolves all pending waits to false. */
  stop(): void {
    for (const wait of [...this.#waits]) wait.end(false);
  }
}
