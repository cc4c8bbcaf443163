/**
 * Polls frequently while something is happening and rarely otherwise, so that an idle node uses little CPU. A
 * started poller has exactly one timer. The next one is set before `poll` runs, so `poll` may call `stop`,
 * and `wake` never restarts a stopped poller.
 */

/** After this long without activity, polling slows down. */
const QUIET_MS = 1_000;

export interface PollerOptions {
  readonly active_ms: number;
  readonly quiet_ms: number;
  /** Returns whether something is still in progress. */
  readonly poll: () => boolean;
  /** Sets a timer and returns a function that cancels it. */
  readonly after: (ms: number, callback: () => void) => () => void;
}

export class Poller {
  readonly #options: PollerOptions;
  /** Undefined while stopped. */
  #cancel: (() => void) | undefined;
  /** The time since the last activity, counted in polling intervals. */
  #idle_ms = 0;

  constructor(options: PollerOptions) {
    this.#options = options;
  }

  start(): void {
    const { active_ms, quiet_ms, poll, after } = this.#options;
    const wait_ms = this.#idle_ms < QUIET_MS ? active_ms : quiet_ms;
    this.#cancel?.();
    this.#cancel = after(wait_ms, () => {
      this.#idle_ms += wait_ms;
      this.start();
      if (poll()) this.wake();
    });
  }

  /** Reports activity. The next poll follows within `active_ms`. */
  wake(): void {
    const was_quiet = this.#idle_ms >= QUIET_MS;
    this.#idle_ms = 0;
    if (was_quiet && this.#cancel !== undefined) this.start();
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }
}
