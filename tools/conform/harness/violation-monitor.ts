import type { Violation } from '../common/check.js';

/** Collects violations of rules that apply during every check. The first one ends the check. */
export class ViolationMonitor {
  #raised!: Promise<never>;
  #reject: (error: Violation) => void = () => undefined;
  #first: Violation | undefined;

  constructor() {
    this.clear();
  }

  /** Resets the monitor for the next check on the same harness. */
  clear(): void {
    this.#first = undefined;
    this.#raised = new Promise((_, reject) => (this.#reject = reject));
    // There may be no rejection handler yet.
    this.#raised.catch(() => undefined);
  }

  /** Rejects with the first violation. */
  get raised(): Promise<never> {
    return this.#raised;
  }

  get first(): Violation | undefined {
    return this.#first;
  }

  raise(error: Violation): void {
    this.#first ??= error;
    this.#reject(error);
  }
}
