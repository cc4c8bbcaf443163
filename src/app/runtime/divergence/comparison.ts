/**
 * Finds the first entry at which a follower's application responds differently from the leader's (spec.md,
 * "Response digests").
 *
 * A follower's responses reach no client, so a divergence would stay unnoticed until that node leads. The
 * follower therefore fetches the digests of the leader's responses periodically, and compares them with its
 * own. It also stores them, so that a later run or a standby can be checked.
 *
 * Invariants:
 *
 * - A response that either node no longer has is not a difference.
 * - The initial replay of a run is compared completely. Afterwards a node that lags skips entries, but a
 *   difference makes it go back, so that the earliest one that it can still find is reported.
 * - A result is discarded if the application has restarted during the query.
 */
import type { AgentState } from '../../../core/state/state.js';
import { entry as entryOf, type AgentIndex, type Entry } from '../../../core/types/ids.js';
import type { ResponseDigests } from '../../../journal/response-digests.js';
import type { queryDigests } from '../../../net/agents/queries.js';
import type { LocalEndpoint } from '../../../net/common/hosts.js';
import type { ResponseRecorder } from './response-recorder.js';
import { differenceAt, type ResponseCheck, type Difference } from './response-check.js';
import { digestsOf, MAX_DIGESTS, readDigests } from './digests.js';
import { peerAddress } from '../../../cluster/endpoint/listening.js';
import type { Time } from '../../../common/time.js';

/** A node that lags further skips entries, and returns to them if a later response differs. */
const MAX_LAG_ENTRIES = 16 * MAX_DIGESTS;

/**
 * The interval between comparisons, and the shorter one used while the node waits for the result. If all
 * nodes stop, only the leader has the digests since the last comparison.
 */
const PAUSE_MS = 200;
const SEARCH_PAUSE_MS = 10;

/**
 * Above this rate most responses are skipped anyway, so the interval is lengthened to leave the CPU to
 * clients.
 */
const MANY_PER_MS = 2 * (MAX_DIGESTS / PAUSE_MS);
const BUSY_PAUSE_MS = 1_000;

/** The local application. */
export interface ComparedApp {
  /** Number of runs so far. */
  readonly runs: number;
  /** Whether this run has replayed the log as it was when it connected. */
  readonly has_started: boolean;
  /**
   * The first entry processed by the standby for which the response that clients received is unknown here, if
   * any.
   */
  readonly unknown?: Entry | undefined;
  /** Reports a response that differs from the one that clients received. */
  differ(difference: Difference): void;
  /** Restarts the application from the newest snapshot that it can load. */
  reload(): void;
}

export interface ComparisonOptions {
  readonly state: AgentState;
  readonly app: ComparedApp;
  readonly check: Pick<ResponseCheck, 'difference' | 'verdict' | 'clear'>;
  /** The response digest file. The leader's digests are authoritative. */
  readonly record: Pick<ResponseDigests, 'end' | 'set' | 'cut'>;
  /** Returns the entry of the newest snapshot. Undefined if `Repair` chooses the state that replaces a wrong one. */
  readonly newestSnapshotEntry: (() => Entry) | undefined;
  /** See `Consumer`. */
  readonly verifies_entries: boolean;
  readonly time: Pick<Time, 'atNextTick'>;
  readonly query: typeof queryDigests;
  /** Records the responses while this node leads. */
  readonly recorder: Pick<ResponseRecorder, 'start' | 'stop'>;
  /** This node's resolved listen address. */
  readonly here: LocalEndpoint;
}

export class Comparison {
  readonly #options: ComparisonOptions;
  #cancelWait: (() => void) | undefined;
  #stopped = false;
  #cancelRequest: (() => void) | undefined;
  /** The next entry to compare. All entries below `#agreed` have been compared or cannot be. */
  #next = entryOf(0);
  #agreed = entryOf(0);
  /** The commit index at the start of the last interval. */
  #paused_at = entryOf(0);
  /** A divergence found after skipped entries, so an earlier one may exist. */
  #suspect: Difference | undefined;
  /** The digests below this entry are known or no longer available. */
  #learnt = entryOf(0);
  /** The snapshot from which the application was last restarted to get past a divergence. */
  #tried_state = entryOf(0);
  /** The last run whose initial replay has been compared as far as possible. */
  #compared_run = 0;

  constructor(options: ComparisonOptions) {
    this.#options = options;
  }

  /** Whether the initial replay of the current run has been compared. */
  get is_over(): boolean {
    return this.#compared_run === this.#options.app.runs;
  }

  /** Starts periodic comparisons. */
  start(): void {
    this.#options.recorder.start();
    this.#wait(PAUSE_MS);
  }

  /** Resolves when all recorded digests are durable. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#cancelWait?.();
    this.#cancelRequest?.();
    await this.#options.recorder.stop();
  }

  #wait(pause_ms: number): void {
    if (this.#stopped) return;
    this.#cancelWait = this.#options.time.atNextTick(pause_ms, () => {
      void this.poll().then((is_more) => {
        const is_waited_for = this.#suspect !== undefined || (is_more && !this.is_over);
        const { committed } = this.#options.state.learner;
        const is_busy =
          this.is_over &&
          (this.#options.verifies_entries || committed - this.#paused_at > MANY_PER_MS * pause_ms);
        this.#paused_at = committed;
        this.#wait(is_waited_for ? SEARCH_PAUSE_MS : is_busy ? BUSY_PAUSE_MS : PAUSE_MS);
      });
    });
  }

  /** Compares one range of entries. Resolves to whether more remain. */
  async poll(): Promise<boolean> {
    const { state, app, check } = this.#options;
    const { leader } = state.election;
    if (state.proposer.term !== undefined) this.#compared_run = app.runs;
    if (state.proposer.term !== undefined && app.unknown !== undefined) {
      return this.#learnFromAll(app.unknown);
    }
    if (leader === undefined || state.proposer.term !== undefined || !state.config.has_app) return false;
    const { difference, verdict } = check;
    if (difference !== undefined && verdict !== 'suspected') return this.#recheck(leader, difference);
    if (state.clients.answers.app !== 'attached') return this.#learn(leader);
    return this.#compare(leader);
  }

  async #compare(leader: AgentIndex): Promise<boolean> {
    const { state, app } = this.#options;
    const { answers } = state.clients;
    const { runs: run, has_started } = app;
    this.#skip(answers.answered);
    const first = this.#next;
    const own = readDigests(digestsOf(answers, first, MAX_DIGESTS));
    const theirs = own.length === 0 ? [] : await this.#query(leader, first, own.length);
    if (run !== app.runs || answers.app !== 'attached') return false;
    const length = Math.min(own.length, theirs.length);
    const at = theirs.findIndex(
      (digest, i) => i < length && digest !== 0 && own[i] !== 0 && digest !== own[i],
    );
    this.#record(first, theirs);
    if (at < 0) this.#agree(entryOf(first + length));
    else {
      const entry = entryOf(first + at);
      const { cache } = answers;
      const difference = differenceAt(entry, cache.get(entry) ?? '', cache.actionsDigestOf(entry));
      this.#differ(difference, first === this.#agreed);
    }
    const is_more = length > 0 && this.#next < answers.answered;
    if (has_started && !is_more && this.#suspect === undefined) this.#compared_run = run;
    return is_more;
  }

  /** Records the leader's digests for a later run while no active application is connected. */
  async #learn(leader: AgentIndex): Promise<boolean> {
    const { state, record, app } = this.#options;
    const { committed } = state.learner;
    const next = Math.max(this.#learnt, record.end, committed - MAX_LAG_ENTRIES);
    // Request the standby's unknown entry again, because the leader may have obtained its digest in the
    // meantime.
    const first = entryOf(Math.min(next, app.unknown ?? next));
    if (first >= committed) return false;
    const theirs = await this.#query(leader, first, Math.min(MAX_DIGESTS, committed - first));
    this.#record(first, theirs);
    this.#learnt = entryOf(Math.max(this.#learnt, first + theirs.length));
    return first === next && theirs.length > 0 && this.#learnt < committed;
  }

  /**
   * A leader whose application is a standby fetches the digests from all voters, some of which led earlier.
   */
  async #learnFromAll(first: Entry): Promise<boolean> {
    const { state, app } = this.#options;
    const { voters } = state.learner.membership;
    for (const voter of voters) {
      if (voter !== state.config.self) this.#record(first, await this.#query(voter, first, MAX_DIGESTS));
    }
    return app.unknown !== first;
  }

  /** Stores a member's digests from the end of the local ones up to `end`, as far as it still has them. */
  async fetchDigests(member: AgentIndex, end: Entry): Promise<void> {
    const { record } = this.#options;
    let first = entryOf(Math.max(record.end, end - MAX_LAG_ENTRIES));
    while (first < end) {
      const digests = await this.#query(member, first, Math.min(MAX_DIGESTS, end - first));
      if (digests.length === 0) return;
      this.#record(first, digests);
      first = entryOf(first + digests.length);
    }
  }

  #record(first: Entry, digests: readonly number[]): void {
    digests.forEach((digest, i) => this.#options.record.set(entryOf(first + i), digest));
  }

  /**
   * Tries to recover from a final verdict. The local program is correct if the leader now gives the same
   * response; otherwise it can restart from a snapshot taken after the divergence.
   */
  async #recheck(leader: AgentIndex, { entry, digest }: Difference): Promise<boolean> {
    const { app, check, record, newestSnapshotEntry } = this.#options;
    const [theirs = 0] = await this.#query(leader, entry, 1);
    const is_matching = theirs === digest;
    const state = newestSnapshotEntry?.() ?? entryOf(0);
    const is_past = state > Math.max(entry, this.#tried_state);
    if (check.difference?.entry !== entry || !(is_matching || is_past)) return false;
    if (is_matching) record.cut(entry);
    else this.#tried_state = state;
    check.clear();
    this.#next = entryOf(Math.min(this.#next, entry));
    app.reload();
    return false;
  }

  /** Resolves to an empty list if the peer does not respond. Never resolves after `stop`. */
  #query(leader: AgentIndex, entry: Entry, digests: number): Promise<readonly number[]> {
    const { state, query, here } = this.#options;
    const peer = peerAddress(state, here, leader);
    if (peer === undefined) return Promise.resolve([]);
    return new Promise((resolve) => {
      this.#cancelRequest = query(here, peer, { entry, digests }, (text = '') => resolve(readDigests(text)));
    });
  }

  /** Skips ahead when lagging, except during the initial replay, which is compared completely. */
  #skip(answered: Entry): void {
    if (this.#suspect !== undefined || !this.is_over || answered - this.#next <= MAX_LAG_ENTRIES) return;
    this.#next = entryOf(answered - MAX_DIGESTS);
  }

  #agree(end: Entry): void {
    this.#next = end;
    this.#agreed = end;
    // One of the two nodes has evicted the suspect response in the meantime.
    if (this.#suspect !== undefined && end > this.#suspect.entry) this.#report(this.#suspect);
  }

  /** `is_first`: no earlier entries were skipped. */
  #differ(difference: Difference, is_first: boolean): void {
    if (is_first) return this.#report(difference);
    this.#suspect = difference;
    this.#agreed = entryOf(Math.max(this.#agreed, this.#options.state.clients.answers.cache.from));
    this.#next = this.#agreed;
  }

  #report(difference: Difference): void {
    const { state, app } = this.#options;
    this.#suspect = undefined;
    this.#next = state.clients.answers.answered;
    this.#agreed = this.#next;
    app.differ(difference);
  }
}
