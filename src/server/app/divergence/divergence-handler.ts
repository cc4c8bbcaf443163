import type { Entry } from '../../../core/types/ids.js';
import type { Value } from '../../../core/types/value.js';
import type { Event } from '../../../core/types/event.js';
import type { Log } from '../../../common/logging.js';
import type { ResponseCheck, Difference, Verdict } from './response-check.js';

export interface DivergenceHandlerOptions {
  readonly check: ResponseCheck;
  readonly driver: { dispatch(event: Event): void };
  /** Whether this node leads. */
  readonly leads: () => boolean;
  /** Every entry below this is dealt with by the application that is there. */
  readonly done: () => Entry | undefined;
  /** The version of the application; undefined: that can't be told. */
  readonly version: () => string | undefined;
  /** Has the application begin anew. */
  readonly reload: () => void;
  /** The file in which is kept what clients were answered. */
  readonly path: string;
  readonly log: Log;
}

/**
 * Deals with an application that answers otherwise than clients were told. It gets no reads. If it is another program than
 * before, none of its answers are passed on (spec.md, "Response digests").
 */
export class DivergenceHandler {
  readonly #options: DivergenceHandlerOptions;
  /** Whether the application that is there answers reads; undefined: none is there. */
  #reads: boolean | undefined;
  /** It has begun with the state of this entry. */
  #state: Entry | undefined;
  /** Whether the core was told that it can rely on it. */
  #isOffered = true;

  constructor(options: DivergenceHandlerOptions) {
    this.#options = options;
  }

  /** What is in the way of all requests as long as this application is here; undefined: nothing. */
  get obstacle(): string | undefined {
    const { verdict, difference } = this.#options.check;
    if (verdict !== 'changed' || difference === undefined) return undefined;
    return `the application answers entry ${difference.entry} otherwise than clients were told`;
  }

  /** One is there, and answers for the entries from `first` on. It has begun with the state of the entry `state`. */
  attached(first: Entry, reads: boolean, state: Entry): void {
    this.#options.check.begin(first);
    this.#reads = reads;
    this.#state = state;
    this.#offer(first);
  }

  detached(): void {
    this.#reads = undefined;
    // The core expects the next one to be as good as any.
    this.#isOffered = true;
  }

  /** This node leads from now on, or no longer. A leader has to use its application as it is. */
  turn(): void {
    if (this.#reads !== undefined && this.#isTrusted !== this.#isOffered) this.#offer(this.#options.done());
  }

  get #isTrusted(): boolean {
    const { check, leads } = this.#options;
    return check.mayAnswer && (check.difference === undefined || leads());
  }

  #offer(first: Entry | undefined): void {
    if (first === undefined) return;
    const { driver, version } = this.#options;
    const isTrusted = this.#isTrusted;
    const reads = this.#reads === true && isTrusted;
    const state = this.#state ?? first;
    driver.dispatch({ type: 'app-attached', first, reads, version: version(), state });
    // Others had better lead.
    if (isTrusted !== this.#isOffered) driver.dispatch({ type: 'app-busy', busy: !isTrusted });
    this.#isOffered = isTrusted;
  }

  /** Whether an answer may be passed on. `wishes`: a digest of what it wishes. */
  passes(entry: Entry, answer: Value | undefined, wishes = 0): boolean {
    const { check } = this.#options;
    this.#conclude(check.verify(entry, answer, wishes));
    // This life has answered alike where the last one didn't.
    if (!this.#isOffered && check.difference === undefined) this.turn();
    return check.mayAnswer;
  }

  /** The application has answered an entry otherwise than the leader's. */
  differ(difference: Difference): void {
    this.#conclude(this.#options.check.differ(difference));
  }

  #conclude(verdict: Verdict | undefined): void {
    const { check, driver, reload, log, path } = this.#options;
    const { difference } = check;
    if (verdict === undefined || difference === undefined) return;
    const { entry, answer } = difference;
    const what = `the application has answered entry ${entry} otherwise than clients were told`;
    const details = { entry, answer };
    this.turn();
    switch (verdict) {
      case 'suspected':
        log('warn', 'app-diverged', `${what}; it is started again, to see whether it always does`, details);
        // The caller still handles the answer.
        return queueMicrotask(reload);
      case 'unsteady':
        log('error', 'app-diverged', `${what}: it depends on more than the log, and saves no state`, details);
        return;
      case 'changed': {
        const advice =
          'start this node with the program that was here before, or one that answers as that did. To have clients hear ' +
          `something else than they were told, stop this node, remove ${path}, and start it again`;
        log('error', 'app-changed', `${what}, and answers nobody: ${advice}`, details);
        driver.dispatch({ type: 'app-failed', reason: what });
      }
    }
  }
}
