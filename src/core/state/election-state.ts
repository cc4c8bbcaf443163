import type { AgentIndex, Round } from '../types/ids.js';

/** A leader's way out of its reign (spec.md, "Leadership transfer"). It is never changed, but replaced. */
export interface Handover {
  /** Undefined: it is yet to be named. The agent leads on, and takes up nothing new. */
  readonly to: AgentIndex | undefined;
  /** The reign that is to end. */
  readonly round: Round;
  /** Whether all that was taken up is finished, and the successor, if there is one, was called. */
  readonly finished: boolean;
}

/** The leader, as far as this agent knows, and how elections have gone (spec.md, "Liveness"). */
export interface ElectionState {
  /** The agent that this one takes for the leader, from a sign of life or a promise given; never itself. */
  leader: AgentIndex | undefined;
  /** Whether `leader` has shown itself by a Heartbeat or an AcceptRequest: only then are clients sent there. */
  confirmed: boolean;
  /** The round of the last promise that started the leader's time, so that a duplicate does not start it again. */
  promised: Round | undefined;
  /** Tries that failed since there was a live leader; each doubles the wait. */
  failures: number;
  /** The handover that this agent, as leader, has begun; until it is known which agent leads after it. */
  handover: Handover | undefined;
  /** The reign of this agent that is over, while the promise for its next one gets durable: clients needn't know. */
  renews: Round | undefined;
  /**
   * The agent that the leader has called to take its place. For a while, a live leader isn't held against this agent's
   * Prepare.
   */
  successor: AgentIndex | undefined;
  /** Progress ticks in a row at which a leader with work outstanding had nothing new. */
  idle_ticks: number;
  /** What `gained` and `durable` were at the last progress tick. */
  gained: number;
  durable: number;
}

export function newElection(): ElectionState {
  return {
    leader: undefined,
    confirmed: false,
    promised: undefined,
    failures: 0,
    handover: undefined,
    renews: undefined,
    successor: undefined,
    idle_ticks: 0,
    gained: 0,
    durable: 0,
  };
}
