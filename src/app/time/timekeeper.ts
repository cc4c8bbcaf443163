/**
 * Logs the cluster time, if an application requests it (spec.md, "Time").
 *
 * An application that read its machine's clock would compute different results on each node and in each
 * replay. It therefore receives the time from the log. `ClusterClock` derives that time from the voters'
 * clocks, and the leader logs it ahead of a request if its last time entry is older than `FRESH_MS`.
 *
 * Invariants:
 *
 * - The first time entry is logged only when all members support it, as their greetings or the log show.
 * - That entry records below which entry clients may already have received responses (`calls_from`). A replay
 *   makes no calls for those entries, because their original responses requested none.
 * - Any other call of an entry before it is made only if that entry is known to be unanswered. Otherwise its
 *   outcome is `unknown` (`mayHaveResponded`). No call is omitted without an outcome.
 */
import { servesReads } from '../../core/clients/reads.js';
import { inheritedEnd, type LeaderState } from '../../core/state/proposer-state.js';
import type { AgentState } from '../../core/state/state.js';
import type { Decree } from '../../core/types/decree.js';
import type { Event } from '../../core/types/event.js';
import { entry as entryOf, type AgentIndex, type Entry } from '../../core/types/ids.js';
import {
  MessageType,
  type ClientConnectRequest,
  type ClientRequest,
  type Greeting,
} from '../../core/types/message.js';
import {
  decreeOfSystemEntry,
  MAX_TIME_MS,
  systemEntryOf,
  type SystemEntry,
} from '../../core/types/system-entry.js';
import type { Log } from '../../common/logging.js';
import { FRESH_MS, type TimeSource } from '../stream/log-time.js';
import { classify } from '../common/evidence.js';
import { ClusterClock, VALID_MS } from './cluster-clock.js';

/**
 * The log time is reported if it is this far ahead of the clocks. Corrections of a running cluster are
 * smaller.
 */
const EXCESS_MS = 5_000;

/** Members that start together exchange greetings within this time. After it, the missing ones are logged. */
const WARNING_DELAY_MS = 2_000;

/** A new leader waits this long for the voters' reports, without which more calls are in doubt. */
const REPORTS_MS = 2_000;

/** Retry interval for the first time entry. */
const RETRY_MS = 500;

export interface TimekeeperOptions {
  readonly state: AgentState;
  /** Whether the local application requests the cluster time; undefined until one has connected. */
  readonly isWanted: () => boolean | undefined;
  /** See `whyVersionsUnsupported`, which can exempt unreachable members. */
  readonly whyUnsupported: () => string | undefined;
  /** While the log has no time: the entry below which this node may have sent responses. */
  readonly answered: () => Entry;
  /** The result of `frontierOf`. */
  readonly unansweredFrom: () => Entry | undefined;
  readonly dispatch: (event: Event) => void;
  readonly now_ms: () => number;
  readonly wall_ms: () => number;
  readonly log: Log;
}

/**
 * The greeting fields that concern the cluster time. `later` means that the sender's application wants it.
 */
export type ClockReport = Pick<Greeting, 'time_ms' | 'later' | 'answered'>;

export class Timekeeper implements TimeSource {
  readonly #options: TimekeeperOptions;
  readonly clock: ClusterClock;
  /** Other members whose applications request the time, and when they last reported that. */
  readonly #requesters = new Map<AgentIndex, number>();
  /** For each other member, the entry below which it may have sent responses before the log had a time. */
  readonly #answered = new Map<AgentIndex, Entry>();
  #proposed_ms = -Infinity;
  /** Whether a request arrived before the time was known. Such a request is still waiting for a leader. */
  #owes = false;
  /** Why the time cannot be logged, and since when. */
  #lacking: { readonly why: string; readonly since_ms: number; readonly is_logged: boolean } | undefined;
  #is_excess_logged = false;
  /** The last `calls-omitted` warning, which a retry of the first time entry does not repeat. */
  #logged_omission: string | undefined;
  /** The term in which this node first wanted to log the time, and when. */
  #term: { readonly round: number; readonly since_ms: number } | undefined;
  /** The frontier of each first time entry that this node has proposed in that term, by its time. */
  readonly #frontiers = new Map<number, Entry>();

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

  /** The time in the log, if it has one. */
  get logged(): TimeSource['logged'] {
    return this.#options.state.learner.time;
  }

  get time_ms(): number {
    return this.clock.time_ms;
  }

  /**
   * Offset of a member's clock from the cluster time; undefined without a recent reading or if the time is
   * not in use.
   */
  ahead_ms(member: AgentIndex): number | undefined {
    return this.logged === undefined ? undefined : this.clock.ahead_ms(member);
  }

  /** How far the log time is ahead of the clocks; 0 if the difference is insignificant. */
  get excess_ms(): number {
    const excess_ms = this.logged === undefined ? 0 : this.clock.excess_ms;
    return excess_ms < EXCESS_MS ? 0 : Math.round(excess_ms);
  }

  /** Call periodically. Logs a warning when the log time has run ahead of the clocks. */
  reportExcess(): void {
    const { excess_ms } = this;
    const was_logged = this.#is_excess_logged;
    this.#is_excess_logged = excess_ms > 0;
    if (excess_ms === 0 || was_logged) return;
    const end = new Date(Math.min(this.time_ms + excess_ms, MAX_TIME_MS)).toISOString();
    const text =
      `the log time is ${Math.round(excess_ms / 1000)} s ahead of the clocks, because a majority of them was wrong; ` +
      `it cannot go back, so it advances at half speed and alarms take twice as long until ${end}`;
    this.#options.log('warn', 'time-ahead', text, { excess_ms });
  }

  /** The fields to include in greetings. */
  get greeting(): ClockReport {
    const { isWanted, wall_ms, answered: answeredHere } = this.#options;
    const answered = this.logged === undefined ? answeredHere() : entryOf(0);
    return {
      time_ms: Math.floor(wall_ms()),
      ...(isWanted() === true && { later: true }),
      ...(answered > 0 && { answered }),
    };
  }

  /** Call for each greeting from an accepted member. */
  onGreeting(from: AgentIndex, { time_ms, later, answered = entryOf(0) }: ClockReport): void {
    if (time_ms !== undefined) this.clock.record(from, time_ms);
    // Older releases send neither field.
    if (time_ms === undefined) this.#answered.delete(from);
    else this.#answered.set(from, answered);
    if (later === true) this.#requesters.set(from, this.#options.now_ms());
    else this.#requesters.delete(from);
    this.poll();
  }

  get #is_wanted(): boolean {
    const { isWanted, now_ms } = this.#options;
    if (isWanted() === true) return true;
    // The request of an unreachable member expires.
    for (const at_ms of this.#requesters.values()) if (now_ms() - at_ms <= VALID_MS) return true;
    return false;
  }

  /** Returns the time entry to log before a client request, if one is needed. */
  readonly ahead = (message: ClientConnectRequest | ClientRequest): Decree | undefined => {
    if (this.logged === undefined) return undefined;
    // After a restart, requests may arrive before the application connects. With a stale time, the alarms
    // that they schedule would be due immediately.
    if (this.#options.isWanted() !== undefined && !this.#is_wanted) return undefined;
    if (message.type !== MessageType.ClientRequest || message.request.noset) return undefined;
    // If the application does not support reads, they go through the log and need a time too.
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

  /** Call periodically. The leader starts logging the time once it need not wait for a member. */
  poll(): void {
    if (this.#owes && this.clock.is_set) this.#catchUp();
    if (this.logged !== undefined || !this.#is_wanted) return;
    const { state, dispatch, now_ms } = this.#options;
    const { term } = state.proposer;
    if (term !== undefined && term.round !== this.#term?.round) {
      this.#term = { round: term.round, since_ms: now_ms() };
      this.#frontiers.clear();
    }
    const why = this.#whyWaiting();
    this.#warn(why);
    if (why !== undefined || term === undefined) return;
    const calls_from = this.#callsFrom(term);
    const decree = this.#timeEntry(RETRY_MS, calls_from > 0 ? { calls_from } : {});
    if (decree === undefined) return;
    // Responses from other nodes are limited to the entries that this term inherited.
    const frontier = entryOf(Math.min(this.#options.unansweredFrom() ?? Infinity, inheritedEnd(term)));
    this.#frontiers.set(systemEntryOf(decree)?.time_ms ?? 0, frontier);
    this.#reportCallsInDoubt(frontier);
    dispatch({ type: 'system-entry', decree });
  }

  /**
   * Whether a version without calls may have responded to an entry that precedes the first time entry. Only
   * the node that has logged that entry knows the reports of that moment.
   */
  mayHaveResponded(entry: number): boolean {
    const frontier = this.#frontiers.get(this.logged?.began_ms ?? 0);
    return classify(entry, 0, frontier) !== 'unanswered';
  }

  /** Why the first time entry must wait for a member; undefined if it need not. */
  #whyWaiting(): string | undefined {
    const { state, whyUnsupported, unansweredFrom, now_ms } = this.#options;
    const { term } = state.proposer;
    const unsupported = whyUnsupported();
    if (unsupported !== undefined || term === undefined) return unsupported;
    const has_waited = now_ms() - (this.#term?.since_ms ?? now_ms()) >= REPORTS_MS;
    if (has_waited || this.#firstUnansweredRequest(inheritedEnd(term)) === undefined) return undefined;
    if (unansweredFrom() !== undefined) return undefined;
    return 'the voters have not yet reported to which requests they have responded';
  }

  /** Returns the first entry below `end` that may be a request to which no member has reported a response. */
  #firstUnansweredRequest(end: number): number | undefined {
    const { state, answered } = this.#options;
    const { first, skipped } = state.learner;
    // An application without the time has executed the compacted entries, so they have no calls.
    const from = Math.max(first, answered(), ...this.#answered.values());
    for (let entry = from; entry < end; entry++) {
      // An entry that is not committed yet is not in `skipped`, so it counts as a request.
      if (!skipped.has(entryOf(entry))) return entry;
    }
    return undefined;
  }

  /** Returns the end of the entries that are known to be answered. */
  #callsFrom(term: LeaderState): number {
    const elsewhere = Math.max(0, ...this.#answered.values());
    return Math.max(this.#options.answered(), Math.min(elsewhere, inheritedEnd(term)));
  }

  #reportCallsInDoubt(frontier: Entry): void {
    const first = this.#firstUnansweredRequest(frontier);
    if (first === undefined) return;
    const text =
      `any calls of the requests at entries ${first} to ${frontier - 1} are not made and get the outcome "unknown", ` +
      'because an earlier version of the application may have responded to them; see them with "paxosd journal"';
    if (text === this.#logged_omission) return;
    this.#logged_omission = text;
    this.#options.log('warn', 'calls-omitted', text);
  }

  /** Queues a time entry ahead of the waiting requests, for the first leader to log. */
  #catchUp(): void {
    this.#owes = false;
    const decree = this.#timeEntry(0);
    if (decree !== undefined) this.#options.dispatch({ type: 'system-entry', decree });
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
    log('warn', 'no-time', `the cluster time is not available to the application yet: ${why}`);
  }

  /**
   * Why an application that requests the time cannot receive the log yet; undefined once the log has a time.
   */
  get problem(): string | undefined {
    if (this.logged !== undefined) return undefined;
    const lacking = this.#whyWaiting() ?? 'the first time entry is about to be logged';
    return `the cluster time is not available to the application yet: ${lacking}`;
  }
}
