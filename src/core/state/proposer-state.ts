import type { Decree } from '../types/decree.js';
import type { EntryMap } from '../collections/entry-map.js';
import { NO_ROUND, type AgentIndex, type Entry, type Position, type Round } from '../types/ids.js';
import type { Electorate } from '../types/membership.js';
import type { RoundValue } from '../types/message.js';
import type { Voters } from '../types/quorum.js';

/** What an agent that leads, or wants to, knows of its round (spec.md, "Elections and leadership"). */
export interface ProposerState {
  /** The last round this agent spent, over all its lives; −1 at first. */
  used: Round;
  candidate: Candidate | undefined;
  reign: LeaderState | undefined;
  /** Own acceptances whose votes count once their position is durable, in order. */
  readonly own_votes: OwnVote[];
}

/** One try to become leader: a round, and what acceptors reported at it. */
export interface Candidate {
  readonly round: Round;
  readonly electorate: Electorate;
  /** e0: the first entry not known chosen when the try began. */
  readonly first: Entry;
  readonly reports: Map<AgentIndex, Report>;
  /** Agents whose sets are complete. */
  complete: Voters;
  /** Agents that refused on account of a live leader. */
  against: Voters;
  /** Where the own acceptor's promise stands in the journal; it promises last. */
  own_promise: Position | undefined;
  /** Whether anything new arrived since the try timer last looked. */
  progress: boolean;
}

/** What one acceptor reported at the candidate's round. */
export interface Report {
  readonly values: Map<Entry, RoundValue>;
  length: number;
  committed: Entry;
  /** No entry from C up to this one is missing. Never goes back. */
  missing: Entry;
  /** The entry that the last Prepare named, and what the Promises that it drew besides have cost so far. */
  asked: Entry;
  drawn: number;
}

/** A leader's time at one round; never resumed once over. */
export interface LeaderState {
  readonly round: Round;
  /** Its votes are counted among these, also when others have taken their place in the log. */
  readonly electorate: Electorate;
  /** C: entries below it are chosen, and nothing is proposed there; what is lacking of them is fetched. */
  readonly gap: Entry;
  /** What must be proposed again, from `gap` on, and how much of it has been. */
  readonly inherited: readonly Decree[];
  inherited_next: number;
  /** The next entry for a new value. */
  next: Entry;
  readonly in_flight: EntryMap<InflightProposal>;
  /** Total length of the large values in flight. */
  large_length: number;
  /** The last session id of this round that was issued, counted within the round. */
  issued: number;
  /** The number of the last configuration that was proposed at it; 0: none was. */
  configures: number;
  /**
   * Entries chosen or learnt in this reign: a leader that stands still sees it in this. While entries below `gap` are
   * lacking only they count, since nobody is answered without them, however much is chosen above.
   */
  gained: number;
}

/** One proposal on its way; its decree never changes within the reign. */
export interface InflightProposal {
  readonly decree: Decree;
  votes: Voters;
  /** Retransmission ticks it has seen. */
  ticks: number;
  /** The length of its value if that is large, else 0. */
  readonly large_length: number;
}

interface OwnVote {
  readonly position: Position;
  readonly round: Round;
  readonly entry: Entry;
}

export function newProposer(): ProposerState {
  return { used: NO_ROUND, candidate: undefined, reign: undefined, own_votes: [] };
}
