import { memberId } from '../../src/core/types/ids.js';
import type { Member, ConfiguredMembers, Membership } from '../../src/core/types/membership.js';
import { addresses } from './make.js';
import type { SeededRandom } from './random.js';

/** The maximum size of a cluster under random membership changes. */
const MAX_MEMBERS = 6;

/** Returns a random valid change: an addition, a promotion or a removal. Only `started` members are promoted. */
export function anyChange(
  random: SeededRandom,
  { next, members }: Membership,
  started: (id: number) => boolean,
): ConfiguredMembers {
  const voters = members.filter(({ role }) => role === 'voter');
  const joining = members.filter(({ role, id }) => role === 'joining' && started(id));
  // The next change of voters drops removed members from the list.
  const staying = members.filter(({ role }) => role !== 'gone');
  if (joining.length > 0 && random.chance(0.5)) {
    return { next, members: withRole(staying, joining, 'voter', random) };
  }
  if (voters.length > 1 && (staying.length >= MAX_MEMBERS || random.chance(0.5))) {
    return { next, members: withRole(staying, voters, 'gone', random) };
  }
  const address = addresses(next)[next - 1]!;
  return {
    next: next + 1,
    members: [...members, { id: memberId(next), address, journal: '', role: 'joining' }],
  };
}

function withRole(
  members: readonly Member[],
  some: readonly Member[],
  role: Member['role'],
  random: SeededRandom,
): Member[] {
  const { id } = random.pick(some);
  return members.map((member) => (member.id === id ? { ...member, role } : member));
}
