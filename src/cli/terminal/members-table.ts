import {
  keepsUp,
  foreignClusters,
  pairText,
  type MemberList,
  type MemberStatus,
} from '../../cluster/members/member-list.js';
import { list as listed } from '../../common/english-list.js';
import { commandsVia } from '../../cluster/members/commands.js';
import { conditionText } from '../../cluster/program/program-status.js';
import { versionLines } from '../../cluster/members/version-lines.js';
import { table } from './columns.js';
import { MEMBER_HEADINGS, memberRow } from './member-row.js';

/** A longer remark would overflow the terminal, so it is printed below the table. */
const MAX_REMARK_LENGTH = 31;

/** The parts of a state that the role and the line about the program already show. */
const ABOUT_PRIMARY = /^(runs the program|primary, [\w-]+)$/;

/** Formats the member table and the fault tolerance. With `has_key`, suggested commands include `--as`. */
export function membersText(list: MemberList, has_key: boolean): string {
  const rows = list.members.map((member) => rowOf(member, list));
  return `${table([MEMBER_HEADINGS, ...rows])}${faultToleranceText(list, has_key)}\n`;
}

function rowOf(member: MemberStatus, list: MemberList): string[] {
  const { id } = member;
  const keeps_up = keepsUp(member);
  const kept = list.has_program === true ? { member: isPrimary(member) ? id : null } : null;
  const remark = remarkOf(member);
  const view = { ...member, keeps_up, leads: id === list.leader, report: null };
  return memberRow(view, kept, isLong(remark) ? 'see below' : remark);
}

function isPrimary({ runs_program, program }: MemberStatus): boolean {
  return runs_program === true || program !== undefined;
}

/** The first part of a state is the member's role or presence. */
function remarkOf({ state }: MemberStatus): string {
  const parts = state.split('; ').slice(1);
  return parts.filter((part) => !ABOUT_PRIMARY.test(part)).join('; ');
}

const isLong = (remark: string): boolean => remark.length > MAX_REMARK_LENGTH;

function faultToleranceText(list: MemberList, has_key: boolean): string {
  const { change, waits_for, members, self } = list;
  const reason = waits_for === null ? '' : ` (${waits_for})`;
  const own = members.find(({ id }) => id === self)?.address ?? '';
  return [
    chances(list),
    ...pairLines(list),
    ...members.flatMap(({ id, program }) =>
      program ? [`The program on member ${id}: ${conditionText(program)}.`] : [],
    ),
    ...members.flatMap((member) =>
      isLong(remarkOf(member)) ? [`Member ${member.id}: ${remarkOf(member)}`] : [],
    ),
    ...(change === null ? [] : [`Membership change in progress: ${change}${reason}.`]),
    ...versionLines(list),
    ...members.flatMap(({ id, refusal }) =>
      refusal === undefined ? [] : [`The votes of member ${id} are ignored: ${refusal}.`],
    ),
    ...foreignClusters(list).map(
      ([cluster, addresses]) =>
        `${listed(addresses)} ${addresses.length > 1 ? 'treat' : 'treats'} member ${self} as a member ` +
        `of ${cluster}. Both clusters may be accepting writes. If one has replaced the other, stop the old ` +
        'one and compare their data. If you need both, remove this address from the other one: ' +
        `"${commandsVia(addresses[0] ?? '', has_key)(`remove ${own}`)}".`,
    ),
  ].join('\n');
}

function pairLines({ pair, members }: MemberList): string[] {
  const text = pairText(pair);
  if (text !== undefined) return [text];
  const is_bare_pair = members.length === 2 && members.every(({ role }) => role === 'voter');
  return is_bare_pair
    ? ['Both members must be up. For automatic failover, start both with --tiebreaker, or add a --witness.']
    : [];
}

function chances(list: MemberList): string {
  const { members, answering, may_fail } = list;
  const voters = members.filter(({ role }) => role === 'voter').length;
  const found = `${answering} of ${voters} voters ${answering === 1 ? 'is reachable' : 'are reachable'}`;
  // The guides wait for the usual sentence, so it must imply that clients are served.
  if (may_fail >= 0 && list.has_program === true && !members.some(({ runs_program }) => runs_program)) {
    return `${found}, but the program is not running. "paxosd status" shows the reason.`;
  }
  if (may_fail > 0) {
    return `${found}: the cluster tolerates ${may_fail} ${may_fail === 1 ? 'failure' : 'failures'}.`;
  }
  if (may_fail === 0) return `${found}: the cluster tolerates no failure.`;
  return `${found}: no quorum until ${-may_fail} more ${may_fail === -1 ? 'is' : 'are'} back.`;
}
