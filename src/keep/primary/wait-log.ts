/**
 * Logs the reason for a wait only once it has lasted, because most waits end when the other nodes have
 * started.
 */

/** The reason is logged after this time, and then at this interval. */
const LOG_MS = 10_000;

export class WaitLog {
  readonly #write: (reason: string) => void;
  /** When there was last no wait, or its reason was logged. */
  #since_ms = performance.now();

  constructor(write: (reason: string) => void) {
    this.#write = write;
  }

  /** Call periodically, with undefined while nothing waits. */
  note(reason: string | undefined): void {
    const now_ms = performance.now();
    if (reason !== undefined && now_ms - this.#since_ms < LOG_MS) return;
    this.#since_ms = now_ms;
    if (reason !== undefined) this.#write(reason);
  }
}
