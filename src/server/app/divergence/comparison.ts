import type { AgentState } from '../../../core/state/state.js';
import { entry as entryOf, type AgentIndex, type Entry } from '../../../core/types/ids.js';
import type { ResponseDigests } from '../../../journal/response-digests.js';
import type { queryDigests } from '../../../net/agents/queries.js';
import type { LocalEndpoint } from '../../../net/common/hosts.js';
import type { ResponseRecorder } from './response-recorder.js';
import { differenceAt, type ResponseCheck, type Difference } from './response-check.js';
import { digestsOf, MAX_DIGESTS, readDigests } from './digests.js';
import { peerAddress } from '../../common/listening.js';

/** A node that is further behind skips the entries between, and comes back to them if later answers differ. */
const MAX_LAG_ENTRIES = 16 * MAX_DIGESTS;

/**
 * The pause between two comparisons, and the shorter one while the node waits for their result. If all nodes stop, only the
 * leader knows the answers since the last comparison.
 */
const PAUSE_MS = 200;
const SEARCH_PAUSE_MS = 10;

/** With more answers than that in a millisecond, most aren't compared anyway: then the pause is longer, as clients wait for the processors. */
const MANY_PER_MS = 2 * (MAX_DIGESTS / PAUSE_MS);
const BUSY_PAUSE_MS = 1_000;

/** The application here. */
export interface ComparedApp {
  /** How many have begun here so far. */
  readonly lives: number;
  /** Whether this one has been given all that was logged when it began. */
  readonly has_begun: boolean;
  /** The first answer of a version that waits of which nobody here knows yet what clients were told; undefined: there is none. */
  readonly unknown?: Entry | undefined;
  /** It has answered an entry otherwise than clients were told. */
  differ(difference: Difference): void;
  /** It is to begin anew, with the newest state that it can load. */
  reload(): void;
}

export interface ComparisonOptions {
  readonly state: AgentState;
  readonly app: ComparedApp;
  readonly check: Pick<ResponseCheck, 'difference' | 'verdict' | 'clear'>;
  /** What clients were answered: what the leader says is that. */
  readonly record: Pick<ResponseDigests, 'end' | 'set' | 'cut'>;
  /** All entries below this one have led to the newest state with which the application can begin. */
  readonly newestState: () => Entry;
  readonly ask: typeof queryDigests;
  /** Notes what is answered while this node leads. */
  readonly keeper: Pick<ResponseRecorder, 'start' | 'stop'>;
  /** Where this node listens, by number. */
  readonly here: LocalEndpoint;
}

/**
 * Learns from the leader what clients are answered, and notices that the application here answers otherwise, and from which entry
 * on (spec.md, "Response digests").
 */
export class Comparison {
  readonly #options: ComparisonOptions;
  #timer: NodeJS.Timeout | undefined;
  #stopped = false;
  #cancelRequest: (() => void) | undefined;
  /** The next entry to compare; all below `#agreed` are compared, or can't be. */
  #next = entryOf(0);
  #agreed = entryOf(0);
  /** Up to where the log went before the last pause. */
  #paused_at = entryOf(0);
  /** A difference, behind entries that were left out. */
  #suspect: Difference | undefined;
  /** The answers before this entry are known, or can't be asked for any more. */
  #learnt = entryOf(0);
  /** The newest state that was there when the application last began anew on account of one. */
  #tried_state = entryOf(0);
  /** The life of the application that has been compared as far as it could be when it had begun. */
  #compared_run = 0;

  constructor(options: ComparisonOptions) {
    this.#options = options;
  }

  /** Whether all is compared that the application here has been given at its beginning. */
  get is_over(): boolean {
    return this.#compared_run === this.#options.app.lives;
  }

  /** Compares from time to time. */
  start(): void {
    this.#options.keeper.start();
    this.#wait(PAUSE_MS);
  }

  /** All that clients were answered is on the disk when this resolves. */
  async stop(): Promise<void> {
    this.#stopped = true;
    clearTimeout(this.#timer);
    this.#cancelRequest?.();
    await this.#options.keeper.stop();
  }

  #wait(pause_ms: number): void {
    if (this.#stopped) return;
    this.#timer = setTimeout(() => {
      void this.poll().then((isMore) => {
        const isWaitedFor = this.#suspect !== undefined || (isMore && !this.is_over);
        const { committed } = this.#options.state.learner;
        const isBusy = this.is_over && committed - this.#paused_at > MANY_PER_MS * pause_ms;
        this.#paused_at = committed;
        this.#wait(isWaitedFor ? SEARCH_PAUSE_MS : isBusy ? BUSY_PAUSE_MS : PAUSE_MS);
      });
    }, pause_ms);
    this.#timer.unref();
  }

  /** Compares a stretch. Resolves to whether there is more to compare. */
  async poll(): Promise<boolean> {
    const { state, app, check } = this.#options;
    const { leader } = state.election;
    if (state.proposer.reign !== undefined) this.#compared_run = app.lives;
    if (state.proposer.reign !== undefined && app.unknown !== undefined)
      return this.#learnFromAll(app.unknown);
    if (leader === undefined || state.proposer.reign !== undefined || !state.config.has_app) return false;
    const { difference, verdict } = check;
    if (difference !== undefined && verdict !== 'suspected') return this.#recheck(leader, difference);
    if (state.clients.answers.app !== 'attached') return this.#learn(leader);
    return this.#compare(leader);
  }

  async #compare(leader: AgentIndex): Promise<boolean> {
    const { state, app } = this.#options;
    const { answers } = state.clients;
    const { lives: life, has_begun } = app;
    this.#skip(answers.answered);
    const first = this.#next;
    const own = readDigests(digestsOf(answers, first, MAX_DIGESTS));
    const theirs = own.length === 0 ? [] : await this.#ask(leader, first, own.length);
    if (life !== app.lives || answers.app !== 'attached') return false;
    const length = Math.min(own.length, theirs.length);
    const at = theirs.findIndex(
      (digest, i) => i < length && digest !== 0 && own[i] !== 0 && digest !== own[i],
    );
    this.#record(first, theirs);
    if (at < 0) this.#agree(entryOf(first + length));
    else {
      const entry = entryOf(first + at);
      const { given } = answers;
      const difference = differenceAt(entry, given.get(entry) ?? '', given.wishesOf(entry));
      this.#differ(difference, first === this.#agreed);
    }
    const isMore = length > 0 && this.#next < answers.answered;
    if (has_begun && !isMore && this.#suspect === undefined) this.#compared_run = life;
    return isMore;
  }

  /** No application is here to be compared: what clients are answered is noted for the next one. */
  async #learn(leader: AgentIndex): Promise<boolean> {
    const { state, record, app } = this.#options;
    const { committed } = state.learner;
    const next = Math.max(this.#learnt, record.end, committed - MAX_LAG_ENTRIES);
    // The leader may have learnt since it was asked what a version that waits here has to know.
    const first = entryOf(Math.min(next, app.unknown ?? next));
    if (first >= committed) return false;
    const theirs = await this.#ask(leader, first, Math.min(MAX_DIGESTS, committed - first));
    this.#record(first, theirs);
    this.#learnt = entryOf(Math.max(this.#learnt, first + theirs.length));
    return first === next && theirs.length > 0 && this.#learnt < committed;
  }

  /** This node leads, and its application waits: members that led before know what clients were told. */
  async #learnFromAll(first: Entry): Promise<boolean> {
    const { state, app } = this.#options;
    const { voters } = state.learner.membership;
    for (const voter of voters)
      if (voter !== state.config.self) this.#record(first, await this.#ask(voter, first, MAX_DIGESTS));
    return app.unknown !== first;
  }

  #record(first: Entry, digests: readonly number[]): void {
    digests.forEach((digest, i) => this.#options.record.set(entryOf(first + i), digest));
  }

  /**
   * The application here is another program than the leader's. It is right after all if the leader answers like it by now; and it
   * can go on from a state that was saved behind the difference.
   */
  async #recheck(leader: AgentIndex, { entry, digest }: Difference): Promise<boolean> {
    const { app, check, record, newestState } = this.#options;
    if (check.verdict === 'unsteady') return false;
    const [theirs = 0] = await this.#ask(leader, entry, 1);
    const isAlike = theirs === digest;
    const state = newestState();
    const isPast = state > Math.max(entry, this.#tried_state);
    if (check.difference?.entry !== entry || !(isAlike || isPast)) return false;
    if (isAlike) record.cut(entry);
    else this.#tried_state = state;
    check.clear();
    this.#next = entryOf(Math.min(this.#next, entry));
    app.reload();
    return false;
  }

  /** Never resolves when this has been stopped. None: the leader doesn't say. */
  #ask(leader: AgentIndex, entry: Entry, digests: number): Promise<readonly number[]> {
    const { state, ask, here } = this.#options;
    const peer = peerAddress(state, here, leader);
    if (peer === undefined) return Promise.resolve([]);
    return new Promise((resolve) => {
      this.#cancelRequest = ask(here, peer, { entry, digests }, (text = '') => resolve(readDigests(text)));
    });
  }

  /** Of an application that has just begun, all is compared. */
  #skip(answered: Entry): void {
    if (this.#suspect !== undefined || !this.is_over || answered - this.#next <= MAX_LAG_ENTRIES) return;
    this.#next = entryOf(answered - MAX_DIGESTS);
  }

  #agree(end: Entry): void {
    this.#next = end;
    this.#agreed = end;
    // One of the two nodes has forgotten the answer meanwhile.
    if (this.#suspect !== undefined && end > this.#suspect.entry) this.#report(this.#suspect);
  }

  /** `isFirst`: nothing before that was left out. */
  #differ(difference: Difference, isFirst: boolean): void {
    if (isFirst) return this.#report(difference);
    this.#suspect = difference;
    this.#agreed = entryOf(Math.max(this.#agreed, this.#options.state.clients.answers.given.from));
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
