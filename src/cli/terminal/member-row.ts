/** The table of members, which `paxosd status` and `paxosd members` share. */
import { durationText } from '../../core/types/duration.js';
import { number } from '../../pages/live/format.js';
import { roleOf } from '../../pages/live/member-role.js';
import type { KeptView, MemberView } from '../../server/monitoring/cluster-view.js';

export const MEMBER_HEADINGS = ['NODE', 'ADDRESS', 'ROLE', 'STATE', 'LAG (ENTRIES)', 'RELEASE'];

/** `remark` continues the state. */
export function memberRow(
  member: MemberView,
  kept: Pick<KeptView, 'member'> | null | undefined,
  remark = '',
): string[] {
  const { id, address, presence, behind, release } = member;
  const state = remark === '' ? stateOf(member) : `${stateOf(member)}; ${remark}`;
  const lag = presence === 'here' && behind !== null ? number(behind) : '-';
  return [String(id), address, roleOf(member, kept), state, lag, release ?? '-'];
}

function stateOf({ presence, exclusion, last_heard_ms_ago, behind, keeps_up, report }: MemberView): string {
  if (presence === 'refused') return 'rejected';
  if (exclusion !== undefined) return `excluded (${exclusion})`;
  if (presence !== 'here') {
    return last_heard_ms_ago === null ? 'never seen' : `unreachable for ${durationText(last_heard_ms_ago)}`;
  }
  if (behind !== null && !keeps_up) return 'catching up';
  if (report === null) return 'reachable';
  return report.ready ? 'ready' : 'not ready';
}
