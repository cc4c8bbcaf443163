import type { AgentStatus, AppSummary, PeerStatus } from '../../index.js';
import { backupText } from '../../server/backup/status.js';
import { callsText } from '../../app/calls/format.js';
import { conditionText, type KeptStatus } from '../../cluster/members/program-status.js';
import { printable } from '../../common/logging.js';
import { alarmsText, NO_ALARMS } from '../../app/time/format.js';
import { agoText } from './ago.js';
import { amountText, sizeText, taskOf } from './task.js';
import { pairText } from '../../cluster/members/member-list.js';

const NODE_HEADINGS = [
  'NODE',
  'ROLE',
  'LEADER',
  'READY',
  'ROUND',
  'ACCEPTED',
  'CHOSEN',
  'BEHIND',
  'APPLIED',
  'JOURNAL',
  'APP',
  'PID',
];
const KEPT_HEADINGS = [
  'NODE',
  'PORT',
  'KEPT',
  'SIZE',
  'RUNS ON',
  'EPOCH',
  'SINCE',
  'HELD BACK, P50, P99',
  'CONNECTIONS',
  'LINK',
];
const PEER_HEADINGS = ['NODE', 'HEARD PEER', 'WHEN', 'LAST MESSAGE'];

/** Formats the tables of nodes and their peers, followed by any problems. */
export function statusText(nodes: readonly AgentStatus[]): string {
  const peers = nodes.flatMap((node) => node.peers.map((peer) => peerRow(node, peer)));
  const chosen = Math.max(
    ...nodes.map(({ entries }) => Math.max(entries.chosen, entries.known_chosen_elsewhere)),
  );
  const tables = [table([NODE_HEADINGS, ...nodes.map((node) => nodeRow(node, chosen))])];
  const kept = nodes.flatMap(keptRow);
  if (kept.length > 0) tables.push(table([KEPT_HEADINGS, ...kept]));
  if (peers.length > 0) tables.push(table([PEER_HEADINGS, ...peers]));
  for (const lines of [
    nodes.flatMap(problemsOf),
    versionsOf(nodes),
    pendingActionsOf(nodes),
    backupOf(nodes),
  ])
    if (lines.length > 0) tables.push(lines.map((line) => `${printable(line, MAX_LINE_LENGTH)}\n`).join(''));
  return tables.join('\n');
}

/** Returns the leader's report on differing application versions, or else that of the first node with one. */
function versionsOf(nodes: readonly AgentStatus[]): string[] {
  const versioned = nodes.filter(({ versions = [] }) => versions.length > 0);
  const { versions = [] } = versioned.find(({ role }) => role === 'leader') ?? versioned[0] ?? {};
  return versions.flatMap((text) => text.split('\n'));
}

/** Returns the state of the continuous backup, preferably as the leader reports it. */
function backupOf(nodes: readonly AgentStatus[]): string[] {
  const reporting = nodes.filter(({ backup }) => backup !== undefined);
  const { backup } = reporting.find(({ role }) => role === 'leader') ?? reporting[0] ?? {};
  if (backup === undefined) return [];
  return [backupText(backup, Date.now()), ...backup.problems.map(({ text, advice }) => `${text} ${advice}`)];
}

/** Returns the pending alarms and outbound calls, which the leader reports. */
function pendingActionsOf(nodes: readonly AgentStatus[]): string[] {
  return nodes.flatMap(({ alarms = NO_ALARMS, calls }) => {
    const parts = [alarmsText(alarms, Date.now()), callsText(calls?.open ?? [])].filter(
      (text) => text !== '',
    );
    return parts.length === 0 ? [] : [parts.join('. ')];
  });
}

/** Lists why a node is not ready, the members it rejects, its current task, and other warnings. */
function problemsOf(node: AgentStatus): string[] {
  const { address, reason, peers, kept } = node;
  const refused = peers.flatMap((peer) =>
    peer.refused ? [`${address} rejects a member: ${peer.refused}`] : [],
  );
  const task = taskOf(node);
  const busy = task ? [`${address} is ${task.what}: ${amountText(task)}`] : [];
  return [
    ...(reason ? [`${address} is not ready: ${reason}`] : []),
    // The reason of a waiting node already includes this text.
    ...(node.pair === undefined || node.pair.state === 'waiting'
      ? []
      : [`${address}: ${pairText(node.pair) ?? ''}`]),
    ...refused,
    ...busy,
    ...(kept?.unkept ?? []).map((line) => `${address}: ${line}`),
    ...setAsideOf(node),
    ...directoryWarningsOf(node),
    ...securityWarningsOf(node),
  ];
}

function setAsideOf({ address, kept }: AgentStatus): string[] {
  if (kept?.set_aside === undefined) return [];
  const { files, bytes } = kept.set_aside;
  return [`${address}: databases moved aside from ${kept.file}: ${files} (${sizeText(bytes)})`];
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
function securityWarningsOf({ address, security }: AgentStatus): string[] {
  if (security === undefined) return [];
  const { key, is_open, unsealed, keys, plain, anonymous } = security;
  const advice = 'create one with "paxosd key new", or suppress this warning with --insecure';
  const old = Object.entries(keys).filter(([name]) => name !== key);
  return [
    ...(is_open ? [`${address} has no cluster key and accepts unauthenticated clients; ${advice}`] : []),
    ...unsealed.map((peer) => `${address} has not established a seal with ${peer}`),
    ...(plain.length > 0 ? [`${address} has plaintext connections from ${plain.join(', ')}`] : []),
    ...(anonymous.length > 0
      ? [`${address} has connections without a token from ${anonymous.join(', ')}`]
      : []),
    ...old.map(([name, count]) => `${address} has ${count} connections that use the old key ${name}`),
  ];
}

/** `chosen` is the highest commit index known to any of the listed nodes. */
function nodeRow(node: AgentStatus, chosen: number): string[] {
  const { entries, journal } = node;
  return [
    node.address,
    node.role,
    node.leader ?? '-',
    node.ready ? 'yes' : 'no',
    node.promised_round < 0 ? '-' : String(node.promised_round),
    String(entries.accepted),
    String(entries.chosen),
    String(chosen - entries.chosen),
    entries.applied === null ? '-' : String(entries.applied),
    `${sizeText(journal.bytes)} in ${journal.segments}, ${journal.begun} begun${compactionOf(node)}`,
    node.kept ? programText(node, node.kept) : appText(node.app),
    String(node.pid),
  ];
}

/** Describes the start of the compacted log and the newest snapshot. */
function compactionOf({ snapshots }: AgentStatus): string {
  if (snapshots === undefined) return '';
  const newest = snapshots.kept.at(-1);
  const from = snapshots.log_from === 0 ? '' : `, from entry ${snapshots.log_from}`;
  return newest === undefined ? from : `${from}, snapshot of ${newest.entry} (${sizeText(newest.bytes)})`;
}

/** Returns the node's row for the managed program (`--keep`), if it has one. */
function keptRow({ address, kept }: AgentStatus): string[][] {
  if (kept === undefined) return [];
  const { ports, file, bytes, runs_on, epoch, since_ms, held_back } = kept;
  const latency = held_back && `${held_back.p50_ms} ms, ${held_back.p99_ms} ms`;
  const since = since_ms === null ? '-' : agoText(since_ms);
  return [
    [
      address,
      ports.join(', '),
      file,
      bytes === 0 ? '-' : sizeText(bytes),
      runs_on ?? 'nowhere',
      String(epoch),
      since,
      latency ?? '-',
      String(kept.connections ?? '-'),
      kept.url ?? '-',
    ],
  ];
}

function peerRow(node: AgentStatus, peer: PeerStatus): string[] {
  const idle_ms = peer.last_heard_ms_ago;
  return [
    node.address,
    peer.address,
    idle_ms === null ? 'never' : `${idle_ms} ms ago`,
    peer.last_message ?? '-',
  ];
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
  if ('failing_entry' in app && app.failing_entry !== null)
    parts.push(`crashes at entry ${app.failing_entry}`);
  if ('hanging_entry' in app && app.hanging_entry !== null) parts.push(`hangs at entry ${app.hanging_entry}`);
  if ('differs_at' in app) parts.push(`differs at entry ${app.differs_at}`);
  return parts.join(', ');
}

/** Limit for a problem description received from a node. */
const MAX_LINE_LENGTH = 1_000;

/** Formats aligned columns. Cells are untrusted, so they pass through `printable`. */
export function table(rows: readonly (readonly string[])[]): string {
  const cells = rows.map((row) => row.map((cell) => printable(cell)));
  const widths = (cells[0] ?? []).map((_, i) => Math.max(...cells.map((row) => row[i]?.length ?? 0)));
  const lines = cells.map((row) =>
    row
      .map((cell, i) => cell.padEnd(widths[i] ?? 0))
      .join('  ')
      .trimEnd(),
  );
  return `${lines.join('\n')}\n`;
}
