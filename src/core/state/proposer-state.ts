import type { ConfigurationEntry } from '../types/configuration.js';
import type { Decree } from '../types/decree.js';
import type { EntryMap } from '../collections/entry-map.js';
import { entry, NO_ROUND, type AgentIndex, type Entry, type Position, type Round } from '../types/ids.js';
import type { Electorate } from '../types/membership.js';
import type { RoundValue } from '../types/message.js';
import type { Voters } from '../types/quorum.js';

/**
 * State of a candidate or leader (spec.md, "Elections and leadership"). `term` is the current leadership
 * term; recordings store these property names.
 */
export interface ProposerState {
  /** The last round that this agent used, across restarts. Initially −1. */
  used: Round;
  candidate: Candidate | undefined;
  term: LeaderState | undefined;
  /** Local acceptances, in journal order. Each counts as a vote once its position is durable. */
  readonly own_votes: OwnVote[];
}

/** One campaign for leadership: its round and the acceptors' reports. */
export interface Candidate {
  readonly round: Round;
  readonly electorate: Electorate;
  /** e0: the commit index when the campaign started. */
  readonly first: Entry;
  readonly reports: Map<AgentIndex, Report>;
  /** Voters whose reports are complete. */
  complete: Voters;
  /** Voters that refused because they have a live leader. */
  against: Voters;
  /** Journal position of the local promise, which is given last. */
  own_promise: Position | undefined;
  /** Whether the campaign has made progress since the `try` timer last fired. */
  progress: boolean;
  /**
   * The size of the Promises received since the last retransmission, if any, except duplicates after a gap.
   */
  received_cost: number | undefined;
  /** Set once `received_cost` has reached BUSY_PROMISE_BYTES. */
  has_long_reports?: true;
}

/** One acceptor's report for the candidate's round. */
export interface Report {
  readonly values: Map<Entry, RoundValue>;
  length: number;
  committed: Entry;
  /** The report is complete from C up to this entry. Never decreases. */
  missing: Entry;
  /** The entry named by the last Prepare, and the total cost of the additional Promises received for it. */
  requested: Entry;
  extra_cost: number;
}

/** One leadership term, in one round. A term that has ended is never resumed. */
export interface LeaderState {
  readonly round: Round;
  /** Votes in this term are counted among these voters, even after the log has replaced them. */
  readonly electorate: Electorate;
  /** C: the entries below it are chosen. Nothing is proposed there; missing ones are fetched. */
  readonly gap: Entry;
  /** The values to propose again, starting at `gap`, and how many of them have been proposed. */
  readonly inherited: readonly Decree[];
  inherited_next: number;
  /** The next entry for a new value. */
  next: Entry;
  readonly in_flight: EntryMap<InflightProposal>;
  /** Total length of the large values in flight. */
  large_length: number;
  /** The last session id issued in this round, as a counter within the round. */
  issued: number;
  /** The number of the last configuration entry proposed in this term; 0 for none. */
  configures: number;
  /** The entry of the last version change or skip proposed in this term, if any. */
  changes_results_at?: Entry;
  /** A skip that waits until the open entries are chosen. New entries wait behind it. */
  deferred_skip?: ConfigurationEntry | undefined;
  /**
   * Entries chosen or learned in this term, used to detect a stall. While entries below `gap` are missing,
   * entries chosen above it do not count, because no client can get a response until the gap is filled.
   */
  gained: number;
  /** The `progress` ticks at which entries below `gap` were missing. */
  fetch_ticks?: number;
}

/** A proposal that is not chosen yet. Its decree never changes within the term. */
export interface InflightProposal {
  readonly decree: Decree;
  votes: Voters;
  /** Its age in retransmission ticks. */
  ticks: number;
  /** The length of its value if that is large, otherwise 0. */
  readonly large_length: number;
}

interface OwnVote {
  readonly position: Position;
  readonly round: Round;
  readonly entry: Entry;
}

/** The entry after the last one that a term has inherited from earlier terms. */
export function inheritedEnd({ gap, inherited }: Pick<LeaderState, 'gap' | 'inherited'>): Entry {
  return entry(gap + inherited.length);
}

export function newProposer(): ProposerState {
  return { used: NO_ROUND, candidate: undefined, term: undefined, own_votes: [] };
}
