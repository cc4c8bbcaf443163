import type { Address } from '../../src/core/types/address.js';
import { agentOfId, idOfAgent, agentIndex, type AgentIndex } from '../../src/core/types/ids.js';
import {
  firstMembers,
  indexOf,
  type Member,
  type ConfiguredMembers,
  type Membership,
} from '../../src/core/types/membership.js';
import { addressOf } from './make.js';

/** Builds an initial membership in which only `voters` vote and the rest are joining. */
export function beginWith(agents: readonly Address[], voters: readonly number[]): Membership {
  const membership = firstMembers(agents);
  const members = membership.members.map((member): Member => {
    return voters.includes(indexOf(member)) ? member : { ...member, role: 'joining' };
  });
  return { ...membership, members, voters: voters as readonly AgentIndex[] };
}

/**
 * Builds the list for a command such as `members 0 voters=0,1 joining=3`. Omitted voters are marked as gone.
 */
export function listFrom(
  { members, next }: Membership,
  roles: Readonly<Partial<Record<Member['role'] | 'voters', string>>>,
): ConfiguredMembers {
  const { voters = '', ...others } = roles;
  const wanted = Object.entries({ voter: voters, ...others }).flatMap(([role, agents]) =>
    agents.split(',').map((agent) => [idOfAgent(agentIndex(Number(agent))), role as Member['role']] as const),
  );
  const gone = members.filter(({ id, role }) => role === 'voter' && !wanted.some(([one]) => one === id));
  const all = [...wanted, ...gone.map(({ id }) => [id, 'gone'] as const)].sort(([a], [b]) => a - b);
  const last = Math.max(next - 1, ...all.map(([id]) => id));
  return {
    next: last + 1,
    members: all.map(([id, role]) => ({ id, address: addressOf(agentOfId(id)), journal: '', role })),
  };
}
