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
  /** The connected application has processed all entries below this one. */
  readonly done: () => Entry | undefined;
  /** The local application version, if known. */
  readonly version: () => string | undefined;
  /** Restarts the application. */
  readonly reload: () => void;
  /** Called at each divergence, after which the application's state must not be used again. */
  readonly onDiverged?: () => void;
  /** Called when the program is known to differ from the one that served the clients. */
  readonly onChanged: () => void;
  readonly log: Log;
}

/**
 * Handles an application whose responses differ from those that clients received. It is sent no reads, and if
 * it is a changed program, none of its responses are forwarded (spec.md, "Response digests").
 */
export class DivergenceHandler {
  readonly #options: DivergenceHandlerOptions;
  /** Whether the connected application supports reads; undefined if none is connected. */
  #reads: boolean | undefined;
  /** The entry from which it started. */
  #state: Entry | undefined;
  /** Whether the core currently regards the application as usable. */
  #is_offered = true;

  constructor(options: DivergenceHandlerOptions) {
    this.#options = options;
  }

  /** The entry at which the application diverged, once it is known to be a changed program. */
  get changed_at(): Entry | undefined {
    const { verdict, difference } = this.#options.check;
    return verdict === 'changed' ? difference?.entry : undefined;
  }

  /**
   * Call when an application connects. It responds from entry `first` and started from the state at entry
   * `state`.
   */
  attached(first: Entry, reads: boolean, state: Entry): void {
    this.#options.check.begin(first);
    this.#reads = reads;
    this.#state = state;
    this.#offer(first);
  }

  detached(): void {
    this.#reads = undefined;
    // The core assumes that the next run is usable.
    this.#is_offered = true;
  }

  /**
   * Call when this node gains or loses leadership. A leader must use its application even if it is
   * nondeterministic.
   */
  reassess(): void {
    if (this.#reads !== undefined && this.#is_trusted !== this.#is_offered) this.#offer(this.#options.done());
  }

  get #is_trusted(): boolean {
    const { check, leads } = this.#options;
    return check.may_answer && (check.difference === undefined || leads());
  }

  #offer(first: Entry | undefined): void {
    if (first === undefined) return;
    const { driver, version } = this.#options;
    const is_trusted = this.#is_trusted;
    const reads = this.#reads === true && is_trusted;
    const state = this.#state ?? first;
    const suspended = this.#reads === true && !is_trusted && { reads_suspended: true };
    driver.dispatch({ type: 'app-attached', first, reads, ...suspended, version: version(), state });
    // Reporting it as busy makes other nodes preferable as leader.
    if (is_trusted !== this.#is_offered) driver.dispatch({ type: 'app-busy', busy: !is_trusted });
    this.#is_offered = is_trusted;
  }

  /**
   * Returns whether a response may be forwarded to the core. `actions_digest` is the digest of its scheduled
   * actions.
   */
  passes(entry: Entry, answer: Value | undefined, actions_digest = 0): boolean {
    const { check } = this.#options;
    this.#conclude(check.verify(entry, answer, actions_digest));
    // This run has matched at the entry where the previous one diverged.
    if (!this.#is_offered && check.difference === undefined) this.reassess();
    return check.may_answer;
  }

  /** Reports a response that differs from the leader's. */
  differ(difference: Difference): void {
    this.#conclude(this.#options.check.differ(difference));
  }

  #conclude(verdict: Verdict | undefined): void {
    const { check, driver, reload, log, onChanged } = this.#options;
    const { difference } = check;
    if (verdict === undefined || difference === undefined) return;
    const { entry, answer } = difference;
    const what = `the application diverged at entry ${entry}: its response differs from the one that clients received`;
    const details = { entry, answer };
    this.#options.onDiverged?.();
    this.reassess();
    switch (verdict) {
      case 'suspected':
        log('warn', 'app-diverged', `${what}; restarting it to check whether this is reproducible`, details);
        // Deferred, because the caller is still processing the response.
        return queueMicrotask(reload);
      case 'nondeterministic':
        log(
          'error',
          'app-diverged',
          `${what}. The application is nondeterministic, so snapshots are disabled on this node`,
          details,
        );
        return;
      case 'changed': {
        const advice =
          'The program or a dependency has changed, so it will not serve clients under this version. ' +
          'Complete the rollout on the other nodes, or restore the previous program';
        log('error', 'app-changed', `${what}. ${advice}`, details);
        queueMicrotask(onChanged);
        driver.dispatch({ type: 'app-failed', reason: what });
      }
    }
  }
}
