/** Formats the result of `paxosd audit`. */
import type { DemandedAudit, MemberResult } from '../../server/monitoring/audit/demand.js';
import { entryText, nodesText, OMISSIONS } from '../../server/monitoring/audit/reasons.js';
import { paragraph, table } from './columns.js';

const RESULTS: Readonly<Record<MemberResult['result'], string>> = {
  equal: 'equal',
  different: 'differs',
  damaged: 'damaged',
  unconfirmed: 'undecided',
  uncompared: 'not compared',
};

/** A leader of a later release may send a key that this one lacks. */
function lookUp(texts: Readonly<Record<string, string>>, key: string): string {
  return (Object.hasOwn(texts, key) ? texts[key] : undefined) ?? key;
}

/** One sentence, without a remedy. */
export function auditHeadline({ result, entry, members }: DemandedAudit): string {
  const at = entry === null ? '' : ` at ${entryText(entry)}`;
  if (result === 'equal') return `The states of all ${members.length} nodes are equal${at}.`;
  if (result !== 'different') return 'The states could not all be compared.';
  const wrong = members.filter((member) => member.result === 'different' || member.result === 'damaged');
  if (wrong.length === 0) return `The states differ${at}, and it is not yet decided which is wrong.`;
  const verb = wrong.some((member) => member.result === 'different') ? 'differs' : 'is damaged';
  return `The state of ${nodesText(wrong.map(({ id }) => id))} ${verb}${at}.`;
}

export function auditText(audit: DemandedAudit): string {
  const { result, members } = audit;
  const rows = members.map((one) => [String(one.id), one.address, lookUp(RESULTS, one.result)]);
  const omitted = members.flatMap((member) => (member.result === 'uncompared' ? [member] : []));
  const reasons = [...Map.groupBy(omitted, ({ reason }) => reason)].map(
    ([reason, group]) =>
      `Not compared on ${nodesText(group.map(({ id }) => id))}: ${lookUp(OMISSIONS, reason)}.`,
  );
  const remedy =
    'A node rebuilds a wrong state by itself. "paxosd status" shows the outcome, and any remedy.';
  const adopters = members.filter(({ has_adopted }) => has_adopted).map(({ id }) => id);
  const adoption = `The state of ${nodesText(adopters)} had differed, and was copied from the leader. See "paxosd status".`;
  const notes = result === 'different' ? [remedy] : [...reasons, ...(adopters.length > 0 ? [adoption] : [])];
  return [
    `${auditHeadline(audit)}\n`,
    table([['NODE', 'ADDRESS', 'STATE'], ...rows]),
    ...(notes.length === 0 ? [] : [notes.map((note) => paragraph(note)).join('')]),
  ].join('\n');
}
