import type { Entry } from '../../../core/types/ids.js';
import type { Value } from '../../../core/types/value.js';
import type { Event } from '../../../core/types/event.js';
import type { Log } from '../../../common/logging.js';
import type { ResponseCheck, Difference, Verdict } from './response-check.js';

export interface DivergenceHandlerOptions {
  readonly check: ResponseCheck;
  readonly driver: { dispatch(event: Event): void };
  /** Whether an audit has put the application's state in doubt. */
  readonly hasFinding: () => boolean;
  /** Whether the responses come from a state that is known to be wrong. */
  readonly isCondemned: () => boolean;
  /** The connected application has processed all entries below this one. */
  readonly done: () => Entry | undefined;
  /** The local application version, if known. */
  readonly version: () => string | undefined;
  /** Restarts the application. */
  readonly reload: () => void;
  /** Called at each divergence, after which the application's state must not be used again. */
  readonly onDiverged: () => void;
  readonly log: Log;
}

/**
 * Tells the core whether the active version may serve clients. It may not while a response differs from the one that
 * clients received, or its state is in doubt (spec.md, "Response digests").
 */
export class DivergenceHandler {
  readonly #options: DivergenceHandlerOptions;
  /** The connected application: whether it supports reads, and the entry from which it started. */
  #run: { readonly reads: boolean; readonly state: Entry } | undefined;
  /** The core's `is_doubted`. */
  #is_doubted = false;

  constructor(options: DivergenceHandlerOptions) {
    this.#options = options;
  }

  /**
   * Call when an application connects. It responds from entry `first` and started from the state at entry
   * `state`.
   */
  attached(first: Entry, reads: boolean, state: Entry): void {
    this.#options.check.begin(first);
    this.#run = { reads, state };
    this.#updateDoubt();
    this.#offer(first);
  }

  detached(): void {
    this.#run = undefined;
  }

  /** Call when `hasFinding` or the check may have changed. */
  reassess(): void {
    if (this.#updateDoubt()) this.#offer(this.#options.done());
  }

  /** Call when the log has voided the responses with which the application was compared. */
  forget(): void {
    this.#options.check.reset();
  }

  /** Makes the core forget its cached responses from this entry on. */
  uncache(from: Entry): void {
    this.#options.driver.dispatch({ type: 'app-doubted', is_doubted: this.#is_doubted, from });
  }

  /** Returns whether the doubt has begun or ended. */
  #updateDoubt(): boolean {
    const { check, hasFinding, driver } = this.#options;
    const is_suppressed = this.#run !== undefined && !check.may_answer;
    const is_doubted = is_suppressed || check.difference !== undefined || hasFinding();
    if (is_doubted === this.#is_doubted) return false;
    this.#is_doubted = is_doubted;
    driver.dispatch({ type: 'app-doubted', is_doubted });
    return true;
  }

  #offer(first: Entry | undefined): void {
    if (first === undefined || this.#run === undefined) return;
    const { driver, version } = this.#options;
    const { state } = this.#run;
    const reads = this.#run.reads && !this.#is_doubted;
    const suspended = this.#run.reads && this.#is_doubted && { reads_suspended: true };
    driver.dispatch({ type: 'app-attached', first, reads, ...suspended, version: version(), state });
  }

  /**
   * Returns whether a response may be forwarded to the core. `actions_digest` is the digest of its scheduled
   * actions.
   */
  passes(entry: Entry, answer: Value | undefined, actions_digest = 0): boolean {
    const { check, isCondemned } = this.#options;
    // The entry was sent before the finding. Its client gets the response of the rebuilt state or of the next leader.
    // A follower drops it too, because the core would cache it and send it to a client that retries in a later term.
    if (isCondemned()) return false;
    this.#conclude(check.verify(entry, answer, actions_digest));
    // This run may have matched at the entry where the previous one diverged. The core has yet to receive this response.
    if (this.#is_doubted && this.#updateDoubt()) this.#offer(entry);
    return check.may_answer;
  }

  /** Reports a response that differs from the leader's. The core has cached it, and must forget it. */
  differ(difference: Difference): void {
    const { check, driver } = this.#options;
    const verdict = check.differ(difference);
    this.#conclude(verdict);
    if (verdict !== undefined) {
      driver.dispatch({ type: 'app-doubted', is_doubted: true, from: difference.entry });
    }
  }

  #conclude(verdict: Verdict | undefined): void {
    const { check, reload, log, onDiverged } = this.#options;
    const { difference } = check;
    if (verdict === undefined || difference === undefined) return;
    const { entry, answer } = difference;
    const what = `the application diverged at entry ${entry}: its response differs from the one that clients received`;
    const details = { entry, answer };
    this.reassess();
    onDiverged();
    switch (verdict) {
      case 'suspected':
        log('warn', 'app-diverged', `${what}; restarting it to check whether this is reproducible`, details);
        // Deferred, because the caller is still processing the response.
        return queueMicrotask(reload);
      case 'nondeterministic':
        return log(
          'error',
          'app-diverged',
          `${what}. It is nondeterministic, so it serves no client`,
          details,
        );
      case 'changed': {
        const causes =
          "Either the leader's data was changed outside a request, or the program or the machine differs. " +
          'Give a changed program a new --app-version';
        return log('error', 'app-changed', `${what}, also after a restart. ${causes}`, details);
      }
    }
  }
}
