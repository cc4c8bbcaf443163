import type { AgentIndex, Entry, Round } from '../types/ids.js';

/** A leadership transfer in progress (spec.md, "Leadership transfer"). Immutable. */
export interface Handover {
  /** The successor. While it is undefined, the agent remains leader but proposes nothing new. */
  readonly to: AgentIndex | undefined;
  /** The round of the term that is ending. */
  readonly round: Round;
  /** Whether all admitted requests are finished and the successor, if any, was asked to campaign. */
  readonly finished: boolean;
}

/** The presumed leader and the election backoff (spec.md, "Liveness"). */
export interface ElectionState {
  /** The presumed leader, based on its messages or on a promise given to it. Never this agent. */
  leader: AgentIndex | undefined;
  /**
   * Whether `leader` has sent a Heartbeat or an AcceptRequest. Clients are redirected only to a confirmed
   * leader.
   */
  confirmed: boolean;
  /** The round of the last promise that started the leader timer. */
  promised: Round | undefined;
  /** The highest entry of a Prepare in that round. Only a higher one restarts the timer. */
  prepared_entry: Entry | undefined;
  /** Campaigns that failed since there was a live leader. Each doubles the election delay. */
  failures: number;
  /** The transfer that this agent started as leader, until the next leader is known. */
  handover: Handover | undefined;
  /**
   * The round of the term that just ended, while the promise for this agent's next term becomes durable.
   * Clients do not notice the gap.
   */
  renews: Round | undefined;
  /** The leader's designated successor, which is temporarily exempt from leader stickiness. */
  successor: AgentIndex | undefined;
  /** Consecutive `progress` ticks at which the leader had work outstanding and made no progress. */
  idle_ticks: number;
  /** The values of `gained` and `durable` at the last `progress` tick. */
  gained: number;
  durable: number;
  /** How often this agent has yielded the leadership since a leader last served. */
  yields?: number;
}

export function newElection(): ElectionState {
  return {
    leader: undefined,
    confirmed: false,
    promised: undefined,
    prepared_entry: undefined,
    failures: 0,
    handover: undefined,
    renews: undefined,
    successor: undefined,
    idle_ticks: 0,
    gained: 0,
    durable: 0,
  };
}
