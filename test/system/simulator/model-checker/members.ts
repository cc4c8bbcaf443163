import type { ConfigurationEntry } from '../../../../src/core/types/configuration.js';
import type { AgentIndex } from '../../../../src/core/types/ids.js';
import { indexOf, type Member } from '../../../../src/core/types/membership.js';
import { DEFAULT_TIMES, type AgentConfig, type AgentState } from '../../../../src/core/state/state.js';
import { beginWith } from '../../../../tools/lab/members.js';
import type { Bounds } from './bounds.js';
import type { Action } from './local.js';

const TIEBREAKER = { url: 's3://b', marker: 'm' };

/**
 * An agent's configuration. If the voters change, all agents know the initial members, and those that do not
 * vote yet are `joining`.
 */
export function configOf(
  self: AgentIndex,
  { agents, voters, winners, armed }: Pick<Bounds, 'agents' | 'voters' | 'winners' | 'armed'>,
): AgentConfig {
  const all = Array.from({ length: agents }, (_unused, i) => ({
    address: '10.0.0.1',
    port: String(7001 + i),
  }));
  const tiebreaker = winners && { tiebreaker: { ...TIEBREAKER, ...(armed === true && { armed }) } };
  const joined = voters?.[0] && { ...beginWith(all, voters[0]), ...tiebreaker };
  return { self, agents: all, ...(joined && { joined }), has_app: false, ...DEFAULT_TIMES };
}

/**
 * Indices of the sets of voters that a leader may be asked to log now: all later sets whose voters are still
 * members. The core decides whether the change is valid.
 */
export function laterVoters({ learner }: AgentState, { voters: sets = [], winners }: Bounds): number[] {
  const { members, voters } = learner.membership;
  const staying = members.filter(({ role }) => role !== 'gone').map(indexOf);
  const now = sets.findIndex((set) => set.join() === voters.join());
  return sets.flatMap((set, i) => {
    return (winners === undefined ? i > now : i !== now) &&
      set.every((one) => staying.includes(one as AgentIndex))
      ? [i]
      : [];
  });
}

/** The configuration entry that makes these the voters. It drops the members that were already `gone`. */
export function configurationOf(
  { learner: { membership } }: AgentState,
  voters: readonly number[],
): ConfigurationEntry {
  const members = membership.members
    .filter(({ role }) => role !== 'gone')
    .map((member): Member => {
      if (voters.includes(indexOf(member))) return { ...member, role: 'voter' };
      const role = membership.tiebreaker === undefined ? 'gone' : 'joining';
      return member.role === 'voter' ? { ...member, role } : member;
    });
  return { no: membership.no + 1, cluster: 'c', format: 2, list: { next: membership.next, members } };
}

/** The entry that arms the tiebreaker. */
export function armingOf({ learner }: AgentState): ConfigurationEntry {
  return { no: learner.membership.no + 1, cluster: 'c', format: 4, tiebreaker: TIEBREAKER };
}

/** The tiebreaker's actions: arming, and using the claim of any generation that the agent has reached and wins. */
export function tiebreakerActions({ config, learner, proposer }: AgentState, bounds: Bounds): Action[] {
  const { generation, voters, tiebreaker } = learner.membership;
  if (bounds.winners === undefined || voters.length !== 2) return [];
  const won = bounds.winners.flatMap((winner, of) =>
    winner === config.self && of <= generation ? [of] : [],
  );
  const arms = tiebreaker?.armed !== true && (proposer.term?.next ?? Infinity) < bounds.entries;
  return [
    ...won.map((of) => ({ kind: 'claim', generation: of }) as const),
    ...(arms ? [{ kind: 'arm' } as const] : []),
  ];
}

/** The key for the membership part of a normalized state; empty if the voters never change. */
export function membersKey({ config, learner, acceptor, proposer, election }: AgentState): string {
  if (config.joined === undefined) return '';
  const { no, generation, voters, tiebreaker } = learner.membership;
  const { candidate, term } = proposer;
  const stands = `${candidate?.electorate.generation ?? ''}/${election.renews ?? ''}`;
  const terms = `${term?.electorate.generation ?? ''}/${term?.configures ?? ''}`;
  const claims = [
    tiebreaker?.armed,
    tiebreaker?.sole,
    candidate?.electorate.is_claim,
    term?.electorate.is_claim,
  ].join();
  return `|${no}/${generation}/${voters.join('')}/${acceptor.fence}/${stands}/${terms}/${claims}`;
}
