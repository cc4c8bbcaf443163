import { durationText } from '../../core/types/duration.js';
import type { AgentStatus, AppSummary } from '../../index.js';
import { backupText, type BackupStatus } from '../../server/backup/status.js';
import type { ClusterView } from '../../server/monitoring/cluster-view.js';
import { conditionText, type KeptStatus } from '../../cluster/program/program-status.js';
import { pairText } from '../../cluster/members/member-list.js';
import { paragraph, table } from './columns.js';
import { describeTask, sizeText, taskOf } from './task.js';

/** The fields that release 0.2.0 does not report. */
type LaterField = 'kept' | 'versions' | 'alarms' | 'calls';

/** The response to `/cluster` from a node of any release. */
export type ShownView = Omit<ClusterView, LaterField> & Partial<Pick<ClusterView, LaterField>>;

/** Completes the commands that a text quotes, as `asTyped` does. */
export type Typist = (text: string) => string;

/**
 * Formats each node's own status for `--verbose`: a table per subject, then the details that fit no table.
 */
export function detailsText(nodes: readonly AgentStatus[], typed: Typist): string {
  const chosen = Math.max(
    ...nodes.map(({ entries }) => Math.max(entries.chosen, entries.known_chosen_elsewhere)),
  );
  const section = (headings: readonly string[], rowsOf: (node: AgentStatus) => string[][]): string => {
    const rows = nodes.flatMap((node) => rowsOf(node).map((row) => [node.address, ...row]));
    return rows.length === 0 ? '' : table([['ADDRESS', ...headings], ...rows]);
  };
  const backup = backupOf(nodes);
  const lines = [...nodes.flatMap(findingsOf), ...(backup ? [backupText(backup, Date.now())] : [])];
  return [
    section(['ROLE', 'LEADER', 'READY', 'ROUND'], electionRows),
    section(['ACCEPTED', 'COMMITTED', 'APPLIED', 'LAG'], (node) => logRows(node, chosen)),
    section(['JOURNAL SIZE', 'SEGMENTS', 'FIRST ENTRY', 'SNAPSHOT ENTRY', 'SNAPSHOT SIZE'], storageRows),
    section(['PID', nodes.some(({ kept }) => kept) ? 'PROGRAM' : 'APPLICATION'], processRows),
    section(['PRIMARY', 'EPOCH', 'UPTIME', 'DATA SIZE', 'PATH'], programRows),
    section(['PROXY', 'CONNECTIONS', 'DELAY P50', 'DELAY P99', 'URL'], proxyRows),
    section(['PEER', 'LAST CONTACT', 'LAST MESSAGE'], peerRows),
    lines.map((line) => paragraph(typed(line))).join(''),
  ]
    .filter((text) => text !== '')
    .join('\n');
}

/** Returns the state of the continuous backup, preferably as the leader reports it. */
export function backupOf(nodes: readonly AgentStatus[]): BackupStatus | undefined {
  const reporting = nodes.filter(({ backup }) => backup !== undefined);
  return (reporting.find(({ role }) => role === 'leader') ?? reporting[0])?.backup;
}

/** Release 0.1.0 reports no reason. */
export function notReadyOf({ address, reason }: AgentStatus): string[] {
  return reason ? [`${address} is not ready: ${reason}`] : [];
}

/** Lists why a node is not ready, the state of its pair, and the members that it rejects. */
function findingsOf(node: AgentStatus): string[] {
  const { address, pair, peers, kept } = node;
  return [
    ...notReadyOf(node),
    // The reason of a waiting node already includes this text.
    ...(pair === undefined || pair.state === 'waiting' ? [] : [`${address}: ${pairText(pair) ?? ''}`]),
    ...peers.flatMap(({ refused }) => (refused ? [`${address} rejects a member: ${refused}`] : [])),
    ...(kept?.directory?.discarded ?? []).map((path) => `${address}: a rollback has moved files to ${path}`),
  ];
}

/**
 * Lists a node's current task and its warnings about files and security, which `/cluster` does not report.
 */
export function warningsOf(node: AgentStatus, isReachable: (peer: string) => boolean): string[] {
  const task = taskOf(node);
  return [
    ...(task ? [`${node.address} is ${describeTask(task)}`] : []),
    ...(node.kept?.in_use ?? []).map((line) => `${node.address}: ${line}`),
    ...directoryWarningsOf(node),
    ...securityWarningsOf(node, isReachable),
  ];
}

/** Watch usage is shown from this share of the limit. */
const NOTABLE_WATCH_SHARE = 0.5;

function directoryWarningsOf({ address, kept }: AgentStatus): string[] {
  if (kept?.directory === undefined) return [];
  const { costly, set_aside, watches, max_watches } = kept.directory;
  const is_notable = max_watches !== null && watches >= NOTABLE_WATCH_SHARE * max_watches;
  return [
    ...costly,
    ...(set_aside.length === 0 ? [] : [`files were moved aside to ${set_aside.join(', ')}`]),
    ...(is_notable ? [`${watches} of ${max_watches} inotify watches are in use`] : []),
  ].map((line) => `${address}: ${line}`);
}

/** Lists security warnings: unauthenticated or unencrypted access, and use of an old key. */
function securityWarningsOf(
  { address, security }: AgentStatus,
  isReachable: (peer: string) => boolean,
): string[] {
  if (security === undefined) return [];
  const { key, unsealed, keys, plain, anonymous } = security;
  const old = Object.entries(keys).filter(([name]) => name !== key);
  return [
    ...unsealed.filter(isReachable).map((peer) => `${address} has not established a seal with ${peer}`),
    ...(plain.length > 0 ? [`${address} has plaintext connections from ${plain.join(', ')}`] : []),
    ...(anonymous.length > 0
      ? [`${address} has connections without a token from ${anonymous.join(', ')}`]
      : []),
    ...old.map(([name, count]) => `${address} has ${count} connections that use the old key ${name}`),
  ];
}

function electionRows({ role, leader, ready, promised_round }: AgentStatus): string[][] {
  return [[role, leader ?? '-', ready ? 'yes' : 'no', promised_round < 0 ? '-' : String(promised_round)]];
}

/** `highest` is the highest commit index known to any of the listed nodes. */
function logRows({ entries: { accepted, chosen, applied } }: AgentStatus, highest: number): string[][] {
  return [[accepted, chosen, applied ?? '-', highest - chosen].map(String)];
}

function storageRows({ journal, snapshots }: AgentStatus): string[][] {
  const newest = snapshots?.kept.at(-1);
  const snapshot = newest === undefined ? ['-', '-'] : [String(newest.entry), sizeText(newest.bytes)];
  const segments = `${journal.begun} of ${journal.segments} used`;
  return [[sizeText(journal.bytes), segments, String(snapshots?.log_from ?? 0), ...snapshot]];
}

function processRows(node: AgentStatus): string[][] {
  return [[String(node.pid), node.kept ? programText(node, node.kept) : appText(node.app)]];
}

function programRows({ kept }: AgentStatus): string[][] {
  if (kept === undefined) return [];
  const { runs_on, epoch, since_ms, bytes, file } = kept;
  const since = since_ms === null ? '-' : durationText(since_ms);
  return [[runs_on ?? 'none', String(epoch), since, bytes === 0 ? '-' : sizeText(bytes), file]];
}

function proxyRows({ kept }: AgentStatus): string[][] {
  if (kept === undefined) return [];
  const { ports, connections, held_back, url, tcp_address } = kept;
  const delays = held_back ? [`${held_back.p50_ms} ms`, `${held_back.p99_ms} ms`] : ['-', '-'];
  return [[ports.join(', '), String(connections ?? '-'), ...delays, tcp_address ?? url ?? '-']];
}

function peerRows({ peers }: AgentStatus): string[][] {
  return peers.map(({ address, last_heard_ms_ago: idle_ms, last_message }) => [
    address,
    idle_ms === null ? 'never' : `${idle_ms} ms ago`,
    last_message ?? '-',
  ]);
}

/** Describes the managed program. The replica process is mentioned only if it does not work. */
function programText({ address, app }: AgentStatus, kept: KeptStatus): string {
  const role = (kept.primary ?? kept.runs_on) === address ? `primary: ${conditionText(kept)}` : 'replica';
  return app.state === 'connected' ? role : `${role}; replica process ${app.state}`;
}

function appText(app: AppSummary): string {
  const parts: string[] = [app.state];
  if ('pid' in app && app.pid !== undefined) parts.push(`pid ${app.pid}`);
  if ('restarts' in app && app.restarts > 0) parts.push(`restarted ${app.restarts} times`);
  if ('failing_entry' in app && app.failing_entry !== null) {
    parts.push(`crashes at entry ${app.failing_entry}`);
  }
  if ('hanging_entry' in app && app.hanging_entry !== null) parts.push(`hangs at entry ${app.hanging_entry}`);
  if ('differs_at' in app) parts.push(`differs at entry ${app.differs_at}`);
  return parts.join(', ');
}
