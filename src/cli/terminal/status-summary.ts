import { durationText } from '../../core/types/duration.js';
import type { AgentStatus } from '../../index.js';
import { backupView } from '../../server/backup/status.js';
import type { KeptView } from '../../server/monitoring/cluster-view.js';
import type { Problem } from '../../server/monitoring/problem.js';
import { conditionText } from '../../cluster/program/program-status.js';
import { printable } from '../../common/logging.js';
import { remarkOf } from '../../pages/live/member-role.js';
import { notesOnFiles, overviewOf } from '../../pages/live/overview.js';
import { programNotes } from '../../pages/live/program-notes.js';
import { causesAmong, verdictOf } from '../../pages/live/verdict.js';
import { paragraph, table } from './columns.js';
import { MEMBER_HEADINGS, memberRow } from './member-row.js';
import { backupOf, notReadyOf, warningsOf, type ShownView, type Typist } from './status-details.js';
import { sizeText } from './task.js';

/** The width of the longest label in `fieldsOf`. */
const LABEL_WIDTH = 'Application: '.length;

/**
 * Formats one screen about a cluster: the verdict, overview, members and problems of its status page. `nodes`
 * are the members whose own status is known.
 */
export function summaryText(view: ShownView, nodes: readonly AgentStatus[], typed: Typist): string {
  const { headline, summary } = verdictOf(view);
  const versions = (view.versions ?? []).flatMap((text) => text.split('\n'));
  return [
    `${headline}\n${summary}\n`,
    fieldsText(overviewFields(view, nodes, typed)),
    table([MEMBER_HEADINGS, ...view.members.map((member) => memberRow(member, view.kept))]),
    fieldsText(fieldsOf(view, nodes, typed)),
    section(
      'Problems',
      causesAmong(view.troubles).map((problem) => problemText(problem, typed)),
    ),
    section(
      'Application versions',
      versions.map((line) => paragraph(typed(line), '  ')),
    ),
    section(
      'Notes',
      notesOf(view, nodes).map((line) => paragraph(typed(line), '- ')),
    ),
  ]
    .filter((text) => text !== '')
    .join('\n');
}

function section(heading: string, items: readonly string[]): string {
  return items.length === 0 ? '' : `${heading}:\n${items.join('')}`;
}

type Field = readonly [label: string, text: string];

function fieldsText(fields: readonly Field[]): string {
  return fields.map(([label, text]) => paragraph(text, `${label}:`.padEnd(LABEL_WIDTH))).join('');
}

/** Releases up to 0.5.0 have the fields of the backup only in each node's own status. */
function overviewFields(view: ShownView, nodes: readonly AgentStatus[], typed: Typist): Field[] {
  const backup = backupOf(nodes);
  const items = overviewOf({ ...(backup && { backup_state: backupView(backup, Date.now()) }), ...view });
  return items.map(({ label, answer, detail }) => [label, `${answer}. ${typed(detail)}`]);
}

function fieldsOf(view: ShownView, nodes: readonly AgentStatus[], typed: Typist): Field[] {
  const { kept, audit, alarms = '', calls = '' } = view;
  const fields: Field[] = [
    ...(kept ? programFields(kept) : applicationFields(nodes)),
    ['States', typed(audit?.text ?? '')],
    ['Alarms', alarms],
    ['Calls', calls],
  ];
  return fields.filter(([, text]) => text !== '');
}

function programFields(kept: KeptView): Field[] {
  const { member, since_ms, health, primary, file, bytes, url = '', tcp_address } = kept;
  const since = since_ms === null ? '' : ` for ${durationText(since_ms)}`;
  const stopped = health === undefined ? '' : ` (${conditionText(kept)}, on ${primary ?? 'the primary'})`;
  return [
    [
      'Program',
      member === null ? `not running${stopped}` : `on node ${member}${since} (${conditionText(kept)})`,
    ],
    ['Failed over', kept.last_failover ?? ''],
    tcp_address === undefined ? ['URL', url] : ['Address', tcp_address],
    ['Data', bytes === 0 ? file : `${file} (${sizeText(bytes)})`],
  ];
}

function applicationFields(nodes: readonly AgentStatus[]): Field[] {
  return nodes
    .flatMap((node): Field[] =>
      'command' in node.app ? [['Application', `${node.app.command}${versionNote(node)}`]] : [],
    )
    .slice(0, 1);
}

/** During a rollout, the node's command may start another version than the active one. */
function versionNote({ deciding, rollout }: AgentStatus): string {
  if (!deciding) return '';
  return rollout === undefined ? ` (version ${deciding})` : ` (not the active version, which is ${deciding})`;
}

/** The command has a line of its own, and is not wrapped. */
function problemText({ text, advice, command }: Problem, typed: Typist): string {
  const line =
    command === undefined ? '' : `    ${printable(typed(`"${command}"`).slice(1, -1), Infinity)}\n`;
  return paragraph(typed(text), '- ') + paragraph(typed(advice), '  ') + line;
}

/** Lists the findings that do not change the verdict, and that no problem already reports. */
function notesOf(view: ShownView, nodes: readonly AgentStatus[]): string[] {
  const { leader, members, kept, placement, audit } = view;
  const reachable = members.filter(({ presence }) => presence === 'here');
  const isReachable = (address: string): boolean => reachable.some((member) => member.address === address);
  // The problems include a node's reason only if there is a leader, and if the node has sent its report.
  const isExplained = ({ address }: AgentStatus): boolean =>
    leader !== null && members.some((member) => member.address === address && member.report !== null);
  return [
    ...nodes.filter((node) => !isExplained(node)).flatMap(notReadyOf),
    ...members.flatMap((member) => {
      const remark = remarkOf(member, kept);
      return remark !== '' && member.report?.ready === true ? [`${member.address}: ${remark}`] : [];
    }),
    ...(kept ? [...notesOnFiles(kept), ...programNotes(kept)] : []),
    ...(audit?.notes ?? []),
    ...(placement === undefined ? [] : [placement]),
    // The primary's own status has the same lines.
    ...(nodes.some(({ address }) => address === kept?.primary) ? [] : (kept?.costly ?? [])),
    ...nodes.flatMap((node) => warningsOf(node, isReachable)),
  ];
}
