import type { ConfigurationEntry } from '../../../src/core/types/configuration.js';
import type { AgentIndex } from '../../../src/core/types/ids.js';
import { indexOf, type Member } from '../../../src/core/types/membership.js';
import { DEFAULT_TIMES, type AgentConfig, type AgentState } from '../../../src/core/state/state.js';
import { beginWith } from '../../../src/lab/members.js';
import type { Bounds } from './bounds.js';

/**
 * An agent's configuration. If the voters change, all agents know the initial members, and those that do not
 * vote yet are `joining`.
 */
export function configOf(
  self: AgentIndex,
  { agents, voters }: Pick<Bounds, 'agents' | 'voters'>,
): AgentConfig {
  const all = Array.from({ length: agents }, (_unused, i) => ({
    address: '10.0.0.1',
    port: String(7001 + i),
  }));
  const joined = voters?.[0] && beginWith(all, voters[0]);
  return { self, agents: all, ...(joined && { joined }), has_app: false, ...DEFAULT_TIMES };
}

/**
 * Indices of the sets of voters that a leader may be asked to log now: all later sets whose voters are still
 * members. The core decides whether the change is valid.
 */
export function laterVoters({ learner }: AgentState, { voters: sets = [] }: Bounds): number[] {
  const { members, voters } = learner.membership;
  const staying = members.filter(({ role }) => role !== 'gone').map(indexOf);
  const now = sets.findIndex((set) => set.join() === voters.join());
  return sets.flatMap((set, i) => {
    return i > now && set.every((one) => staying.includes(one as AgentIndex)) ? [i] : [];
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
      return member.role === 'voter' ? { ...member, role: 'gone' } : member;
    });
  return { no: membership.no + 1, cluster: 'c', format: 2, list: { next: membership.next, members } };
}

/** The key for the membership part of a normalized state; empty if the voters never change. */
export function membersKey({ config, learner, acceptor, proposer, election }: AgentState): string {
  if (config.joined === undefined) return '';
  const { no, generation, voters } = learner.membership;
  const { candidate, reign } = proposer;
  const stands = `${candidate?.electorate.generation ?? ''}/${election.renews ?? ''}`;
  const reigns = `${reign?.electorate.generation ?? ''}/${reign?.configures ?? ''}`;
  return `|${no}/${generation}/${voters.join('')}/${acceptor.fence}/${stands}/${reigns}`;
}
