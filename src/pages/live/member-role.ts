import type { KeptView, MemberView } from '../../server/monitoring/cluster-view.js';

type RoleInputs = Pick<MemberView, 'id' | 'role' | 'leads' | 'witness' | 'demoted'> &
  Partial<Pick<MemberView, 'state'>>;

/** The primary of a managed program is not always the leader, so a member can have two roles. */
export function roleOf(
  { id, role, leads, witness, demoted, state }: RoleInputs,
  kept: Pick<KeptView, 'member'> | null | undefined,
): string {
  if (demoted) return 'demoted';
  if (role !== 'voter') return role;
  if (witness) return 'witness';
  if (!kept) return leads ? 'leader' : 'follower';
  // A primary whose program does not serve appears only in its state, as in "follows; primary, paused".
  const is_primary = kept.member === id || (kept.member === null && state?.includes('; primary, ') === true);
  return `${is_primary ? 'primary' : 'replica'}${leads ? ', leader' : ''}`;
}

/** The state continues after "; " if the member is leaving, or cannot replace the leader or the primary. */
export function remarkOf(
  { id, state, witness, presence }: MemberView,
  kept: KeptView | null | undefined,
): string {
  return presence !== 'here' || witness || kept?.member === id ? '' : state.split('; ').slice(1).join('; ');
}
