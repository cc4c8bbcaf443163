import type { ConfigurationEntry } from '../../../src/core/types/configuration.js';
import type { AgentIndex } from '../../../src/core/types/ids.js';
import { indexOf, type Member } from '../../../src/core/types/membership.js';
import { DEFAULT_TIMES, type AgentConfig, type AgentState } from '../../../src/core/state/state.js';
import { beginWith } from '../../../src/lab/members.js';
import type { Bounds } from './bounds.js';

/**
 * What an agent is told at its start. Where voters come and go, all know the members that the cluster begins with: those who
 * don't vote yet are about to.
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
 * Which sets of voters a leader may be asked to have logged now, by their places in the bounds: all that come later there, as long
 * as their voters are members still. Whether they may follow is for the core to say.
 */
export function laterVoters({ learner }: AgentState, { voters: sets = [] }: Bounds): number[] {
  const { members, voters } = learner.membership;
  const staying = members.filter(({ role }) => role !== 'gone').map(indexOf);
  const now = sets.findIndex((set) => set.join() === voters.join());
  return sets.flatMap((set, i) => {
    return i > now && set.every((one) => staying.includes(one as AgentIndex)) ? [i] : [];
  });
}

/** The entry that makes these the voters. Who was gone before is forgotten with it. */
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

/** What tells two settled agents apart in this; empty where the voters stay. */
export function membersKey({ config, learner, acceptor, proposer, election }: AgentState): string {
  if (config.joined === undefined) return '';
  const { no, generation, voters } = learner.membership;
  const { candidate, reign } = proposer;
  const stands = `${candidate?.electorate.generation ?? ''}/${election.renews ?? ''}`;
  const reigns = `${reign?.electorate.generation ?? ''}/${reign?.configures ?? ''}`;
  return `|${no}/${generation}/${voters.join('')}/${acceptor.fence}/${stands}/${reigns}`;
}
