import type { AgentIndex } from './ids.js';
import type { Electorate } from './membership.js';

/** The only place where majorities are counted. Each voter has one bit, so no voter can count twice. */

/** A set of voters as a bit mask. Bit i is the voter at index i of the electorate. */
export type Voters = number & { readonly voters: unique symbol };

export const NO_VOTES = 0 as Voters;

/** Half of the agents, plus one (spec.md, "Roles"). */
export function quorumSize(agents: number): number {
  return Math.floor(agents / 2) + 1;
}

export function withVoter(voters: Voters, place: number): Voters {
  return (voters | (1 << place)) as Voters;
}

export function hasVoter(voters: Voters, place: number): boolean {
  return (voters & (1 << place)) !== 0;
}

/** Adds an agent's vote. An agent outside the electorate is ignored. */
export function withVoteOf(votes: Voters, { voters }: Electorate, agent: AgentIndex): Voters {
  const place = voters.indexOf(agent);
  return place < 0 ? votes : withVoter(votes, place);
}

export function hasVoteOf(votes: Voters, { voters }: Electorate, agent: AgentIndex): boolean {
  const place = voters.indexOf(agent);
  return place >= 0 && hasVoter(votes, place);
}

export function countVoters(voters: Voters): number {
  let count = 0;
  for (let rest: number = voters; rest !== 0; rest &= rest - 1) count++;
  return count;
}

/** `won`: a quorum is in favour. `lost`: too many are against for a quorum to form. `open`: undecided. */
export type Outcome = 'won' | 'lost' | 'open';

export function outcome(agents: number, in_favor: Voters, against: Voters = NO_VOTES): Outcome {
  if (countVoters(in_favor) >= quorumSize(agents)) return 'won';
  return agents - countVoters(against) < quorumSize(agents) ? 'lost' : 'open';
}

/** Whether the local vote would complete a quorum with `others`. The local acceptor promises last. */
export function othersSuffice(agents: number, others: Voters): boolean {
  return countVoters(others) >= quorumSize(agents) - 1;
}
