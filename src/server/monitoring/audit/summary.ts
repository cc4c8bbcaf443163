/**
 * Combines the members' `AuditStatus` into the line of the status page and of `paxosd status`.
 *
 * Invariant: a member is called equal only if it reports that result itself, and is not in doubt. Every other member
 * that should run the application is named.
 */
import type { AuditStatus } from '../../../app/audit/status.js';
import type { MemberList, MemberStatus } from '../../../cluster/members/member-list.js';
import { printable } from '../../../common/logging.js';
import { durationText } from '../../../core/types/duration.js';
import type { AuditView } from '../cluster-view.js';
import type { SelfReport } from '../self-report.js';
import { entryText, nodesText, OMISSIONS, type Omission } from './reasons.js';

interface Auditee {
  readonly id: number;
  readonly audit: AuditStatus | undefined;
  readonly omission: Omission | undefined;
}

/** The members that should run the application. */
export function auditedMembers({ members }: MemberList): MemberStatus[] {
  return members.filter(({ witness, role }) => witness !== true && role !== 'gone');
}

/** Undefined if no member takes part in audits, as with `--keep`. */
export function auditView(list: MemberList, reports: ReadonlyMap<number, SelfReport>): AuditView | undefined {
  const leader = reports.get(list.leader ?? 0);
  // A leader of release 1.1.0 announces no audit, so its followers report that they are alone.
  const is_announced = leader === undefined || leader.audit !== undefined;
  const members = auditedMembers(list).map((member) =>
    auditeeOf(member, reports.get(member.id), is_announced),
  );
  if (members.every(({ audit }) => audit === undefined)) return undefined;
  const equal = lastEquality(members);
  const sound = members.filter(({ audit }) => !audit?.doubt);
  const in_doubt = members.filter((member) => !sound.includes(member)).map(({ id }) => id);
  const sentences = [
    ...(in_doubt.length > 0 ? [`In doubt on ${nodesText(in_doubt)}`] : []),
    ...(equal === null ? [] : [equalityText(equal, members.length)]),
    ...omissionTexts(sound, equal?.members ?? [], members.length),
  ];
  return { equal, text: sentences.map((text) => `${text}.`).join(' '), notes: sound.flatMap(repairNotes) };
}

function auditeeOf(
  { id, rollout }: MemberStatus,
  report: SelfReport | undefined,
  is_announced: boolean,
): Auditee {
  if (report === undefined) return { id, audit: undefined, omission: 'unreachable' };
  const { audit } = report;
  if (audit === undefined || !is_announced) return { id, audit, omission: 'unsupported' };
  const is_standby = audit.uncompared === 'unable' && rollout !== undefined;
  return { id, audit, omission: is_standby ? 'standby' : (audit.uncompared ?? undefined) };
}

/** Audits of an idle cluster share their entry, so only the oldest of those results holds for all members. */
function lastEquality(members: readonly Auditee[]): AuditView['equal'] {
  const results = members.flatMap(({ id, audit }) =>
    audit?.equal && audit.doubt === null ? [{ id, ...audit.equal }] : [],
  );
  if (results.length === 0) return null;
  const entry = Math.max(...results.map((result) => result.entry));
  const latest = results.filter((result) => result.entry === entry);
  const age_ms = Math.max(...latest.map((result) => result.age_ms));
  return { entry, age_ms, members: latest.map(({ id }) => id) };
}

function equalityText({ entry, age_ms, members }: NonNullable<AuditView['equal']>, total: number): string {
  const when = `at ${entryText(entry)}, ${durationText(age_ms)} ago`;
  // The other node of that audit has since restarted, differed or become unreachable.
  if (members.length === 1) return `Node ${members[0]} was equal to another node ${when}`;
  return `Equal on ${members.length === total ? `all ${total} nodes` : nodesText(members)} ${when}`;
}

/** One sentence for each reason. A member in `equal` is listed only if later audits cannot compare it. */
function omissionTexts(members: readonly Auditee[], equal: readonly number[], total: number): string[] {
  // A follower that runs no application cannot know that it lacks `save`.
  if (members.some(({ omission }) => omission === 'no-save') && equal.length === 0) {
    return [`Not compared: ${OMISSIONS['no-save']}`];
  }
  // A member is also alone while the others are in doubt, which the line has already said.
  const has_doubt = members.length < total;
  const omitted = members
    .map(({ id, omission }) => ({ id, omission: has_doubt && omission === 'alone' ? undefined : omission }))
    .filter(
      ({ id, omission }) => !equal.includes(id) || (omission !== undefined && omission !== 'slow-save'),
    );
  return [...Map.groupBy(omitted, ({ omission }) => omission)].map(([omission, group]) => {
    const ids = group.map(({ id }) => id);
    const where = ids.length === total ? '' : ` on ${nodesText(ids)}`;
    if (omission === undefined) return `Not compared ${equal.length === 0 ? 'yet' : 'then'}${where}`;
    const since = ids.some((id) => equal.includes(id)) ? ' now' : '';
    return `Not compared${since}${where}: ${OMISSIONS[omission]}`;
  });
}

/** No client has written to a follower's state, so its repair is no problem. */
function repairNotes({ id, audit }: Auditee): string[] {
  return (audit?.set_aside ?? [])
    .filter(({ kind }) => kind === 'follower')
    .map(
      ({ to, path }) =>
        `The state of node ${id} differed at ${entryText(to)}, and was repaired. ` +
        `Deleting the former state removes this note: ${printable(path, Infinity)}`,
    );
}
