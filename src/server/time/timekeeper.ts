import { servesReads } from '../../core/clients/reads.js';
import type { LeaderState } from '../../core/state/proposer-state.js';
import type { AgentState } from '../../core/state/state.js';
import { VERSIONS_FORMAT } from '../../core/types/configuration.js';
import type { Decree } from '../../core/types/decree.js';
import type { Event } from '../../core/types/event.js';
import { agentIndex, entry as entryOf, type AgentIndex, type Entry } from '../../core/types/ids.js';
import {
  MessageType,
  type ClientConnectRequest,
  type ClientRequest,
  type Greeting,
} from '../../core/types/message.js';
import { decreeOfSystemEntry, type SystemEntry } from '../../core/types/system-entry.js';
import type { Log } from '../../common/logging.js';
import type { TimeSource } from '../../net/log/log-time.js';
import { ClusterClock, VALID_MS } from './cluster-clock.js';

/** The time is logged along with a client's request if it was logged last so long ago: 100 small entries a second at most. */
const FRESH_MS = 10;

/** Members that start together have greeted one another by then: the log of a node names those that haven't. */
const WARNING_DELAY_MS = 2_000;

/** How soon a leader says the first time once more, if that isn't logged by then. */
const RETRY_MS = 500;

export interface TimekeeperOptions {
  readonly state: AgentState;
  /** Whether the application here wants to be told the time; undefined: none has asked for the log yet. */
  readonly isWanted: () => boolean | undefined;
  /** Why not all members can read a format of data directories; undefined: they can. */
  readonly whyNotAll: (format: number) => string | undefined;
  /** Clients may have been answered the entries below this one here, as long as the log has no time. */
  readonly answered: () => Entry;
  readonly dispatch: (event: Event) => void;
  readonly now_ms: () => number;
  readonly wall_ms: () => number;
  readonly log: Log;
}

/** What members tell one another about the time. */
export type ClockReport = Pick<Greeting, 'time_ms' | 'later' | 'answered'>;

/** Has the log say the time, for applications that want to be told it, and only for them (spec.md, "Time"). */
export class Timekeeper implements TimeSource {
  readonly #options: TimekeeperOptions;
  readonly clock: ClusterClock;
  /** Other members whose applications want to be told the time, and when they said so last. */
  readonly #wanting = new Map<AgentIndex, number>();
  /** Up to where other members may have answered clients, before the log had the time. */
  readonly #answered = new Map<AgentIndex, Entry>();
  #proposed_ms = -Infinity;
  /** Whether a request has come before the time was known. It waits for a leader. */
  #owes = false;
  /** Why the log can't say the time, and since when. */
  #lacking: { readonly why: string; readonly since_ms: number; readonly is_logged: boolean } | undefined;

  constructor(options: TimekeeperOptions) {
    const { state, now_ms, wall_ms } = options;
    this.#options = options;
    this.clock = new ClusterClock({
      now_ms,
      wall_ms,
      self: state.config.self,
      logged: () => this.logged,
      voters: () => state.learner.membership.voters,
    });
  }

  /** The time as the log has it; undefined: it has none. */
  get logged(): TimeSource['logged'] {
    return this.#options.state.learner.time;
  }

  get time_ms(): number {
    return this.clock.time_ms;
  }

  /** How far a member's clock is ahead of the cluster's; undefined: it hasn't said lately, or nobody uses the time. */
  ahead_ms(member: AgentIndex): number | undefined {
    return this.logged === undefined ? undefined : this.clock.ahead_ms(member);
  }

  /** What the others are told. */
  get greeting(): ClockReport {
    const { isWanted, wall_ms, answered: answeredHere } = this.#options;
    const answered = this.logged === undefined ? answeredHere() : entryOf(0);
    return {
      time_ms: Math.floor(wall_ms()),
      ...(isWanted() === true && { later: true }),
      ...(answered > 0 && { answered }),
    };
  }

  /** A member has greeted whose word counts. */
  heard(from: AgentIndex, { time_ms, later, answered = entryOf(0) }: ClockReport): void {
    if (time_ms !== undefined) this.clock.hear(from, time_ms);
    // An older release says neither.
    if (time_ms === undefined) this.#answered.delete(from);
    else this.#answered.set(from, answered);
    if (later === true) this.#wanting.set(from, this.#options.now_ms());
    else this.#wanting.delete(from);
    this.poll();
  }

  get #isWanted(): boolean {
    const { isWanted, now_ms } = this.#options;
    if (isWanted() === true) return true;
    // A member that is gone wants nothing any more.
    for (const at_ms of this.#wanting.values()) if (now_ms() - at_ms <= VALID_MS) return true;
    return false;
  }

  /** What is to be logged ahead of a client's request; undefined: nothing. */
  readonly ahead = (message: ClientConnectRequest | ClientRequest): Decree | undefined => {
    if (this.logged === undefined) return undefined;
    // After a start, requests may come before the application. With the time from before, what it wishes then would be due at once.
    if (this.#options.isWanted() !== undefined && !this.#isWanted) return undefined;
    if (message.type !== MessageType.ClientRequest || message.request.noset) return undefined;
    // An application that answers no reads gets them as it gets all else: from the log.
    if (message.read === true && servesReads(this.#options.state)) return undefined;
    this.#owes ||= !this.clock.is_set;
    return this.#timeEntry(FRESH_MS);
  };

  #timeEntry(after_ms: number, more: Pick<SystemEntry, 'calls_from'> = {}): Decree | undefined {
    const now_ms = this.#options.now_ms();
    if (now_ms - this.#proposed_ms < after_ms || !this.clock.is_set) return undefined;
    this.#proposed_ms = now_ms;
    return decreeOfSystemEntry({ time_ms: this.time_ms, ...more });
  }

  /** To be called now and then: the leader begins to log the time as soon as all members know how. */
  poll(): void {
    if (this.#owes && this.clock.is_set) this.#catchUp();
    if (this.logged !== undefined || !this.#isWanted) return;
    const { state, whyNotAll, dispatch } = this.#options;
    const why = whyNotAll(VERSIONS_FORMAT);
    this.#warn(why);
    const { reign } = state.proposer;
    if (why !== undefined || reign === undefined) return;
    const calls_from = this.#callsFrom(reign);
    const decree = this.#timeEntry(RETRY_MS, calls_from > 0 ? { calls_from } : {});
    if (decree !== undefined) dispatch({ type: 'say', decree });
  }

  /** Clients may have been answered the entries below this one. All others wait for an application that is told the time. */
  #callsFrom({ gap, inherited }: LeaderState): number {
    const { state, answered } = this.#options;
    const { membership } = state.learner;
    let elsewhere = 0;
    // Members that were removed can't say it any more.
    for (let member = 0; member < membership.next - 1; member++)
      if (member !== state.config.self)
        elsewhere = Math.max(elsewhere, this.#answered.get(agentIndex(member)) ?? Infinity);
    // What others have told clients lies in what this reign began with.
    return Math.max(answered(), Math.min(elsewhere, gap + inherited.length));
  }

  /** Whoever leads first logs this ahead of the requests that have waited. */
  #catchUp(): void {
    this.#owes = false;
    const decree = this.#timeEntry(0);
    if (decree !== undefined) this.#options.dispatch({ type: 'say', decree });
  }

  #warn(why: string | undefined): void {
    const { isWanted, now_ms, log } = this.#options;
    if (why === undefined || isWanted() !== true) {
      this.#lacking = undefined;
      return;
    }
    if (this.#lacking?.why !== why) this.#lacking = { why, since_ms: now_ms(), is_logged: false };
    if (this.#lacking.is_logged || now_ms() - this.#lacking.since_ms < WARNING_DELAY_MS) return;
    this.#lacking = { ...this.#lacking, is_logged: true };
    log('warn', 'no-time', `the application can't be told the time yet: ${why}`);
  }

  /** Why the log has no time yet, so that an application that wants to be told it isn't given the log; undefined: it has. */
  get obstacle(): string | undefined {
    if (this.logged !== undefined) return undefined;
    const lacking = this.#options.whyNotAll(VERSIONS_FORMAT) ?? 'the log is about to say it';
    return `the application can't be told the time yet: ${lacking}`;
  }
}
