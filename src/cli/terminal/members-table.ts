import { durationText } from '../../core/types/duration.js';
import {
  foreignClusters,
  pairText,
  type MemberList,
  type MemberStatus,
} from '../../cluster/members/member-list.js';
import { list as listed } from '../../cluster/members/plan.js';
import { commandsVia } from '../../cluster/members/commands.js';
import { conditionText } from '../../cluster/members/program-status.js';
import { versionLines } from '../../cluster/members/version-lines.js';
import { table } from './columns.js';

const HEADINGS = ['ID', 'ADDRESS', 'ROLE', 'STATE', 'BEHIND', 'HEARD', 'RELEASE'];

/** A longer state would overflow the terminal, so its details are printed below the table. */
const MAX_STATE_LENGTH = 40;

/** Formats the member table and the fault tolerance. With `has_key`, suggested commands include `--as`. */
export function membersText(list: MemberList, has_key: boolean): string {
  return `${table([HEADINGS, ...list.members.map(rowOf)])}${faultToleranceText(list, has_key)}\n`;
}

function rowOf(member: MemberStatus): string[] {
  const { id, address, role, state, behind, last_heard_ms_ago, release, runs_program } = member;
  const lag = behind === null ? '?' : behind.toLocaleString('en');
  const [part = ''] = state.split('; ', 1);
  const shown = isLong(state)
    ? `${part}; see below${runs_program === true ? '; runs the program' : ''}`
    : state;
  return [
    String(id),
    address,
    member.demoted === true ? 'demoted' : role,
    shown,
    lag,
    lastHeardText(last_heard_ms_ago),
    release ?? '?',
  ];
}

const isLong = (state: string): boolean => state.length > MAX_STATE_LENGTH;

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
    ...members.flatMap(({ id, state }) =>
      isLong(state) ? [`Member ${id}: ${state.slice(state.indexOf('; ') + 2)}`] : [],
    ),
    ...(change === null ? [] : [`Membership change in progress: ${change}${reason}.`]),
    ...versionLines(list),
    ...members.flatMap(({ id, refusal }) =>
      refusal === undefined ? [] : [`The votes of member ${id} are ignored: ${refusal}.`],
    ),
    ...foreignClusters(list).map(
      ([cluster, addresses]) =>
        `${listed(addresses)} ${addresses.length > 1 ? 'treat' : 'treats'} member ${self} as a member ` +
        `of ${cluster}. Both clusters keep running; remove this address from the other one: ` +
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

function chances({ members, answering, may_fail }: MemberList): string {
  const voters = members.filter(({ role }) => role === 'voter').length;
  const found = `${answering} of ${voters} voters ${answering === 1 ? 'is reachable' : 'are reachable'}`;
  if (may_fail > 0) {
    return `${found}: the cluster tolerates ${may_fail} ${may_fail === 1 ? 'failure' : 'failures'}.`;
  }
  if (may_fail === 0) return `${found}: the cluster tolerates no failure.`;
  return `${found}: no quorum until ${-may_fail} more ${may_fail === -1 ? 'is' : 'are'} back.`;
}

/** Members send a greeting at least once per second, so a healthy one is always shown as "now". */
const NOW_MS = 1_500;

function lastHeardText(ms_ago: number | null): string {
  if (ms_ago === null) return 'never';
  return ms_ago < NOW_MS ? 'now' : durationText(ms_ago);
}
