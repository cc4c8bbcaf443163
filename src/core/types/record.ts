import type { Decree } from './decree.js';
import type { AgentIndex, Entry, Round } from './ids.js';
import type { Promised } from './round.js';

/**
 * One journal record: the agent's verdict on a message, so that recovery replays decisions instead of making
 * them (spec.md, "Durability"). `src/journal` writes it as one line with a checksum, the verdict and the
 * source message.
 */
export type JournalRecord =
  /** This agent has used `round` and never uses it again. Stored as its own Prepare. */
  | { readonly verdict: 'used'; readonly round: Round; readonly entry: Entry }
  /** Promised `round` to `owner`. Stored as the owner's Prepare. */
  | {
      readonly verdict: 'promised';
      readonly round: Round;
      readonly owner: AgentIndex;
      readonly entry: Entry;
      /** The generation of the proposer's voters; absent for the founding members. */
      readonly generation?: number;
    }
  /** Accepted, which implies promising `round` to `owner`. Stored as the AcceptRequest. */
  | {
      readonly verdict: 'accepted';
      readonly entry: Entry;
      readonly round: Round;
      readonly owner: AgentIndex;
      readonly decree: Decree;
    }
  /**
   * A chosen decree that `peer` sent during catch-up and that is not held as an acceptance. Stored as the
   * LogResponse.
   */
  | {
      readonly verdict: 'learnt';
      readonly entry: Entry;
      readonly peer: AgentIndex;
      readonly decree: Decree;
    }
  /** Every entry below `committed` is chosen, and an earlier `accepted` or `learnt` record contains it. */
  | { readonly verdict: 'committed'; readonly committed: Entry };

/**
 * The agent state that records contain besides the log entries. It must be preserved when they are compacted.
 */
export interface JournalSummary {
  /** The last round that the agent used. */
  readonly used: Round;
  readonly promised: Promised;
  /** The highest generation of voters in which it has promised. */
  readonly fence: number;
  /** One more than the highest entry ever accepted. */
  readonly length: number;
  /** The last journaled commit index. */
  readonly committed: Entry;
}

/** A committed entry as read from the journal. */
export interface StoredEntry {
  readonly entry: Entry;
  /** The round in which this agent last accepted it, or −1 if it was learned through catch-up. */
  readonly round: Round;
  readonly decree: Decree;
}
