import { printable } from '../../common/logging.js';
import { quorumSize } from '../../core/types/quorum.js';
import type { MemberList, MemberStatus } from './member-list.js';
import { list as listed } from './plan.js';

/** Maximum displayed length of the leader's not-ready reason. */
const MAX_REASON_LENGTH = 300;

/** Describes which application versions run where, if the versions reported by reachable members differ. */
export function versionLines(list: MemberList): string[] {
  const known = new Map<string, MemberStatus[]>();
  for (const member of list.members) {
    const { presence, version } = member;
    if (version !== undefined && presence === 'here')
      known.set(version, [...(known.get(version) ?? []), member]);
  }
  const { deciding } = list;
  if (deciding === undefined) return known.size < 2 ? [] : [describeVersions(known)];
  if (deciding === null)
    return [...(known.size < 2 ? [] : [describeVersions(known)]), ...describeUnversioned(known, list)];
  const others = [...known].filter(([version]) => version !== deciding);
  if (others.length === 0) return [];
  const isThere = known.has(deciding);
  const first = `Version ${printable(deciding)} of the application ${isThere ? 'is active' : 'was active until now'}.`;
  const { unanswered } = list;
  if (isThere || unanswered === undefined)
    return [first, ...others.flatMap(([version, members]) => describeStandby(version, members, list))];
  const told = others.flatMap(([version, members]) => describeComparison(version, members) ?? []);
  return [first, ...told, `No requests are served: ${printable(unanswered, MAX_REASON_LENGTH)}`];
}

/** Describes how a standby version's responses compare; undefined if its processes have not responded yet. */
function describeComparison(version: string, waiting: readonly MemberStatus[]): string | undefined {
  const about = waiting.find(({ standby = '' }) => standby !== '')?.standby;
  return about === undefined ? undefined : `Version ${printable(version)} ${about}`;
}

/** No version becomes active until every voter has reported its own, which older releases cannot do. */
function describeUnversioned(known: ReadonlyMap<string, unknown>, { members }: MemberList): string[] {
  const silent = members.filter(
    ({ role, presence, version }) => role === 'voter' && presence === 'here' && version === undefined,
  );
  if (known.size === 0 || silent.length === 0) return [];
  const who = `${silent.length > 1 ? 'members' : 'member'} ${listed(silent.map(({ id }) => id))}`;
  return [
    'No new application version can become active while the version ' +
      `of ${who} is unknown: upgrade paxosd there, or set --app-version.`,
  ];
}

function describeVersions(known: ReadonlyMap<string, readonly MemberStatus[]>): string {
  const each = [...known].map(([version, members], i) => {
    const ids = listed(members.map(({ id }) => id));
    const who = members.length > 1 ? `members ${ids} run` : `member ${ids} runs`;
    return `${who} ${i === 0 ? 'version ' : ''}${printable(version)}${i === 0 ? ' of the application' : ''}`;
  });
  const text = `${listed(each)}. If these are the same program, start their nodes with the same --app-version.`;
  return text.charAt(0).toUpperCase() + text.slice(1);
}

function describeStandby(
  version: string,
  waiting: readonly MemberStatus[],
  { members, deciding }: MemberList,
): string[] {
  const about = describeComparison(version, waiting);
  const voters = members.filter(({ role }) => role === 'voter').length;
  const lacking = quorumSize(voters) - waiting.filter(({ role }) => role === 'voter').length;
  const ids = listed(waiting.map(({ id }) => id));
  const when =
    lacking > 0
      ? `when ${lacking} more ${lacking === 1 ? 'member has' : 'members have'} it`
      : 'as soon as these members are ready';
  const name = about === undefined ? `Version ${printable(version)}` : 'It';
  // If the application cannot start, the reason is shown in the member's own row.
  const isReady = waiting.some(({ standby }) => standby !== undefined);
  return [
    ...(about === undefined ? [] : [about]),
    `${name} ${isReady ? `becomes active ${when}` : 'is not ready to become active'}. ` +
      `To cancel the upgrade, start ${waiting.length > 1 ? 'members' : 'member'} ` +
      `${ids} with version ${printable(deciding ?? '')}.`,
  ];
}
