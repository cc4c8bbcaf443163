import type { After } from '../../driver/ports.js';

interface Wait {
  readonly isOver: () => boolean;
  readonly end: (isOver: boolean) => void;
}

/** Waits until something holds. Whoever changes what is waited for calls `look`. */
export class ConditionWaiter {
  readonly #waits = new Set<Wait>();

  constructor(private readonly after: After) {}

  /** Resolves to whether it has come to that in time. */
  holds(isOver: () => boolean, timeout_ms: number): Promise<boolean> {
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
    for (const wait of [...this.#waits]) if (wait.isOver()) wait.end(true);
  }

  /** Nothing is waited for any more. */
  stop(): void {
    for (const wait of [...this.#waits]) wait.end(false);
  }
}
