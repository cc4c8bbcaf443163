import { MAX_ROUND, MAX_ROUND_JUMP } from './limits.js';
import { NO_ROUND, round, type AgentIndex, type Round } from './ids.js';

/**
 * The only place where rounds are compared. A round is a ballot for the entire log. Acceptors ensure that it
 * has one proposer by promising it only to the first agent that requests it (spec.md, "Rounds").
 */

/** An acceptor's promise: it accepts nothing below `round`, and `round` itself only from `owner`. */
export interface Promised {
  readonly round: Round;
  readonly owner: AgentIndex | undefined;
}

export const NOTHING_PROMISED: Promised = { round: NO_ROUND, owner: undefined };

/**
 * Result of comparing a message's round and sender with the promise.
 * - `above`: higher than the promise, so it may be promised.
 * - `held`: promised to this sender.
 * - `taken`: promised to another agent.
 * - `below`: lower than the promise.
 */
export type RoundComparison = 'above' | 'held' | 'taken' | 'below';

export function compareToPromise(promised: Promised, r: Round, from: AgentIndex): RoundComparison {
  if (r > promised.round) return 'above';
  if (r < promised.round) return 'below';
  return promised.owner === from ? 'held' : 'taken';
}

/**
 * Whether a term, a reported value or a commit notification in round `a` takes precedence over one in round
 * `b`.
 */
export function outranks(a: Round, b: Round): boolean {
  return a > b;
}

export function higher(a: Round, b: Round): Round {
  return a > b ? a : b;
}

/** The round reported for a chosen decree that this agent never accepted: one below the candidate's round. */
export function justBelow(r: Round): Round {
  return round(r - 1);
}

/**
 * The lowest round above `seen` that the voter at index `place` may use. A voter owns the rounds with round
 * mod `voters` = `place`.
 */
export function nextOwnRound(place: number, voters: number, seen: Round): Round {
  const base = seen + 1;
  const ahead = (place - (base % voters) + voters) % voters;
  return round(base + ahead);
}

/** Whether a received round is in bounds: below 2^37, and at most 2^28 above the local promise. */
export function isPlausible(r: Round, promised: Promised): boolean {
  return r < MAX_ROUND && r - promised.round <= MAX_ROUND_JUMP;
}
