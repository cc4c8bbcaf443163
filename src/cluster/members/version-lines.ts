import { printable } from '../../common/logging.js';
import type { MemberList, MemberStatus } from './member-list.js';
import { list as listed } from '../../common/english-list.js';
import { describeRollout } from './rollout.js';

/** Maximum displayed length of a reason that another member reports. */
const MAX_REASON_LENGTH = 500;

/** Describes which application versions run where, if the versions reported by reachable members differ. */
export function versionLines(list: MemberList): string[] {
  const known = new Map<string, MemberStatus[]>();
  for (const member of list.members) {
    const { presence, version } = member;
    if (version !== undefined && presence === 'here') {
      known.set(version, [...(known.get(version) ?? []), member]);
    }
  }
  const { deciding: active } = list;
  if (active === undefined) return known.size < 2 ? [] : [describeVersions(known)];
  if (active === null) {
    return [...(known.size < 2 ? [] : [describeVersions(known)]), ...describeUnversioned(known, list)];
  }
  const others = [...known].filter(([version]) => version !== active);
  if (others.length === 0) return [];
  const is_present = known.has(active);
  const first = `Version ${printable(active)} of the application ${is_present ? 'is active' : 'was active until now'}.`;
  const lines = [
    first,
    ...others.flatMap(([version, members]) => [
      ...[describeComparison(version, members) ?? []].flat(),
      ...describeRollouts(version, members),
    ]),
  ];
  const { unanswered, may_fail } = list;
  if (!is_present) {
    const reason = printable(unanswered ?? '', MAX_REASON_LENGTH);
    return unanswered === undefined ? lines : [...lines, `No requests are served: ${reason}`];
  }
  const [only, second] = known.get(active) ?? [];
  if (only === undefined || second !== undefined || may_fail > 0) return lines;
  return [...lines, `Only member ${only.id} runs the active version: the service stops if it fails.`];
}

/** Describes how a standby version's responses compare; undefined if its processes have not responded yet. */
function describeComparison(version: string, waiting: readonly MemberStatus[]): string | undefined {
  const about = waiting.find(({ standby = '' }) => standby !== '')?.standby;
  return about === undefined ? undefined : `Version ${printable(version)} ${about}`;
}

/** No version becomes active until every voter has reported its own, which older releases cannot do. */
function describeUnversioned(known: ReadonlyMap<string, unknown>, { members }: MemberList): string[] {
  const unreachable = members.filter(
    ({ role, presence, version }) => role === 'voter' && presence === 'here' && version === undefined,
  );
  if (known.size === 0 || unreachable.length === 0) return [];
  const subject = `${unreachable.length > 1 ? 'members' : 'member'} ${listed(unreachable.map(({ id }) => id))}`;
  return [
    'No new application version can become active while the version ' +
      `of ${subject} is unknown: upgrade paxosd there, or set --app-version.`,
  ];
}

function describeVersions(known: ReadonlyMap<string, readonly MemberStatus[]>): string {
  const each = [...known].map(([version, members], i) => {
    const ids = listed(members.map(({ id }) => id));
    const subject = members.length > 1 ? `members ${ids} run` : `member ${ids} runs`;
    return `${subject} ${i === 0 ? 'version ' : ''}${printable(version)}${i === 0 ? ' of the application' : ''}`;
  });
  const text = `${listed(each)}. If these are the same program, start their nodes with the same --app-version.`;
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** Returns one line for each rollout state that the members with this version report. */
function describeRollouts(version: string, members: readonly MemberStatus[]): string[] {
  const ids = new Map<string, number[]>();
  for (const { id, rollout } of members) {
    // Earlier releases report no state.
    const text =
      rollout === undefined ? 'is on standby' : printable(describeRollout(rollout), MAX_REASON_LENGTH);
    ids.set(text, [...(ids.get(text) ?? []), id]);
  }
  return [...ids].map(
    ([text, group]) =>
      `Version ${printable(version)} on ${group.length > 1 ? 'members' : 'member'} ${listed(group)} ${text}`,
  );
}
