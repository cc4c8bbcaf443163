/**
 * Keeps one machine of a pair from resuming beside the cluster that an operator has restored in its place.
 *
 * The claim only excludes the peer. A restored or recovered cluster, the successor, takes no part in it, but
 * its uploads identify it in the backup. Searching the backup needs a listing of all objects, so an ordinary
 * failover does without it: a peer that was present seconds ago shows that the pair had not been given up.
 * A node is in doubt only after its start, after a pause, or after a long absence of its peer. It then
 * searches the backup before it uses a claim.
 *
 * Invariants:
 *
 * - Only the use of a claim waits for a search. Two voters and a sole voter never do.
 * - A successor that was found blocks every claim, until a later search no longer finds it.
 * - A backup that cannot be read delays a claim by at most `MAX_WAIT_MS`, because it is no evidence of a
 *   successor, and the tiebreaker may be in another store.
 */
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import type { Successor } from '../members/member-list.js';
import { successorText } from './pair-status.js';

/** No cluster is given up, restored and started within this time, so evidence of this age is current. */
const RESTORE_MS = 10_000;

/** A peer must be present for this long to end the doubt, because its greetings may have been queued. */
const CONTACT_MS = 2_000;

/** A running peer greets a starting node within this time, which makes a search unnecessary. */
const GREETING_MS = 1_000;

export const MAX_WAIT_MS = 30_000;

/** The time until the next search, by the result of the last. */
const INTERVALS_MS = { none: 600_000, found: 60_000, failed: 60_000 } as const;

/** The same after a failure, while a claim is waiting. */
const RETRY_MS = 2_000;

/** Resolves to undefined if the backup shows no successor, and rejects if it cannot be read. */
export type FindSuccessor = (signal: AbortSignal) => Promise<Successor | undefined>;

export interface SuccessorWatchOptions {
  /** Undefined if the node has no continuous backup. */
  readonly findSuccessor?: FindSuccessor | undefined;
  /** The interval between two calls of `tick`. */
  readonly tick_ms: number;
  readonly now_ms: () => number;
  /** The wall clock, which unlike `now_ms` advances while the machine is suspended. */
  readonly time_ms: () => number;
  readonly log: Log;
}

interface Search {
  readonly started_ms: number;
  readonly abort: AbortController;
}

interface SearchResult {
  readonly kind: keyof typeof INTERVALS_MS;
  readonly started_ms: number;
  readonly ended_ms: number;
  readonly error?: string;
}

export class SuccessorWatch {
  /** The result of the last search that has succeeded. */
  successor: Successor | undefined;
  readonly #options: SuccessorWatchOptions;
  #last_tick: { readonly now_ms: number; readonly time_ms: number };
  #is_in_doubt = true;
  /** The time of the peer's current absence, and that of its presence since the doubt arose. */
  #absent_ms = 0;
  #present_ms = 0;
  #search: Search | undefined;
  #result: SearchResult | undefined;
  /** The wait of a claim that this node has won. */
  #wait: { readonly since_ms: number; has_expired: boolean } | undefined;

  constructor(options: SuccessorWatchOptions) {
    this.#options = options;
    this.#last_tick = { now_ms: options.now_ms(), time_ms: options.time_ms() };
  }

  /** Call at each tick. `is_lone` means that this node is one of a pair, and that its peer is absent. */
  tick(is_lone: boolean): void {
    const elapsed_ms = this.#measureTick();
    if (is_lone) this.#absent_ms += elapsed_ms;
    else {
      this.#absent_ms = 0;
      this.#present_ms += elapsed_ms;
      this.#wait = undefined;
    }
    if (this.#absent_ms >= RESTORE_MS) this.#present_ms = 0;
    this.#is_in_doubt = this.#present_ms < CONTACT_MS;
    const is_needed = this.successor !== undefined || (this.#is_in_doubt && this.#absent_ms >= GREETING_MS);
    if (is_needed) this.#searchAfter(INTERVALS_MS[this.#result?.kind ?? 'none']);
    else if (!this.#is_in_doubt) this.#result = undefined;
  }

  /** Whether this node may continue alone with the claim that it has won. Call repeatedly until it may. */
  mayUseClaim(): boolean {
    const { findSuccessor, now_ms, log } = this.#options;
    if (this.successor !== undefined) return false;
    // A process that resumes can handle a response of the store before its next tick.
    if (this.#isPause(this.#since_tick_ms)) this.#measureTick();
    if (findSuccessor === undefined || !this.#is_in_doubt) return true;
    this.#wait ??= { since_ms: now_ms(), has_expired: false };
    const wait = this.#wait;
    const isCurrent = ({ started_ms }: Search | SearchResult): boolean =>
      started_ms > wait.since_ms - RESTORE_MS;
    if (wait.has_expired || (this.#result?.kind === 'none' && isCurrent(this.#result))) return true;
    // An old search may still be waiting for a request that was lost during an outage.
    if (this.#search !== undefined && !isCurrent(this.#search)) this.stop();
    this.#searchAfter(this.#result?.kind === 'failed' ? RETRY_MS : 0);
    if (now_ms() - wait.since_ms < MAX_WAIT_MS) return false;
    wait.has_expired = true;
    const cause = this.#result?.error ?? `reading it takes more than ${MAX_WAIT_MS / 1000} s`;
    log(
      'warn',
      'tiebreaker-unchecked',
      `continuing alone without checking the backup for a restored cluster: ${cause}. ` +
        'If this cluster has been restored elsewhere, stop this node',
    );
    return true;
  }

  /** Abandons the search in progress. */
  stop(): void {
    this.#search?.abort.abort();
    this.#search = undefined;
  }

  get #since_tick_ms(): number {
    const { now_ms, time_ms } = this.#options;
    return Math.max(now_ms() - this.#last_tick.now_ms, time_ms() - this.#last_tick.time_ms);
  }

  /** With a long leader timeout, even punctual ticks are `RESTORE_MS` apart. */
  #isPause(since_tick_ms: number): boolean {
    return since_tick_ms >= Math.max(RESTORE_MS, 2 * this.#options.tick_ms);
  }

  /** Returns the time since the last tick. A pause counts as none, and voids what was known before it. */
  #measureTick(): number {
    const { now_ms, time_ms } = this.#options;
    const elapsed_ms = this.#since_tick_ms;
    this.#last_tick = { now_ms: now_ms(), time_ms: time_ms() };
    if (!this.#isPause(elapsed_ms)) return elapsed_ms;
    this.stop();
    this.#is_in_doubt = true;
    this.#present_ms = 0;
    this.#result = undefined;
    this.#wait = undefined;
    return 0;
  }

  /** Starts a search, unless one is in progress or has ended within `interval_ms`. */
  #searchAfter(interval_ms: number): void {
    const { findSuccessor, now_ms } = this.#options;
    if (findSuccessor === undefined || this.#search !== undefined) return;
    if (this.#result !== undefined && now_ms() - this.#result.ended_ms < interval_ms) return;
    this.#search = { started_ms: now_ms(), abort: new AbortController() };
    void this.#run(this.#search, findSuccessor);
  }

  async #run({ started_ms, abort: { signal } }: Search, findSuccessor: FindSuccessor): Promise<void> {
    const { now_ms, log } = this.#options;
    try {
      const successor = await findSuccessor(signal);
      if (signal.aborted) return;
      if (successor !== undefined && this.successor === undefined) {
        log('error', 'tiebreaker-superseded', successorText(successor));
      }
      this.successor = successor;
      this.#result = { kind: successor === undefined ? 'none' : 'found', started_ms, ended_ms: now_ms() };
    } catch (error) {
      if (signal.aborted) return;
      this.#result = { kind: 'failed', started_ms, ended_ms: now_ms(), error: describeError(error) };
    }
    this.#search = undefined;
  }
}
