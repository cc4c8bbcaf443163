import type { AgentIndex } from './ids.js';
import type { Electorate } from './membership.js';
import { mutants } from './mutants.js';

/** The only place where majorities are counted. Voters are distinct by construction: one bit each. */

/** A set of voters, as bits: bit i is the voter at place i among them. */
export type Voters = number & { readonly voters: unique symbol };

export const NO_VOTES = 0 as Voters;

/** Half of the agents, plus one (spec.md, "Roles"). */
export function quorumSize(agents: number): number {
  return Math.floor(agents / 2) + (mutants.quorum_one_short ? 0 : 1);
}

export function withVoter(voters: Voters, place: number): Voters {
  return (voters | (1 << place)) as Voters;
}

export function hasVoter(voters: Voters, place: number): boolean {
  return (voters & (1 << place)) !== 0;
}

/** Adds an agent's vote. An agent that doesn't vote in this electorate changes nothing. */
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

/** `won`: a quorum is for it. `lost`: so many are against that no quorum can be. `open`: neither yet. */
export type Outcome = 'won' | 'lost' | 'open';

export function outcome(agents: number, inFavour: Voters, against: Voters = NO_VOTES): Outcome {
  if (countVoters(inFavour) >= quorumSize(agents)) return 'won';
  return agents - countVoters(against) < quorumSize(agents) ? 'lost' : 'open';
}

/** Whether the own vote would make `others` a quorum: the own acceptor promises last. */
export function othersSuffice(agents: number, others: Voters): boolean {
  return countVoters(others) >= quorumSize(agents) - 1;
}
