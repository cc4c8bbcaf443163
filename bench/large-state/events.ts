/** The events of the `large-state` measurement, in the order in which they run on one cluster. */
import { existsSync, readdirSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Client } from '../../clients/typescript/client.js';
import type { AgentStatus } from '../../src/index.js';
import { appPid } from '../cluster.js';
import { BenchError } from '../wait.js';
import type { LedgerCluster, Machine } from './ledger-cluster.js';
import type { SteadyWriter } from './observers.js';

/** About 4 MB. */
const ROWS_PER_FILL = 3_900;
const MB_PER_FILL = 4;

const PADDING = `pad ${'x'.repeat(50_000)}`;
const PADDINGS_PER_MB = 20;

/** More than `ledger.py` replays at its start, so that it replays only small requests. */
const SMALL_REQUESTS = 5_100;

/** No snapshot is due until the journal has grown by the size of the state. */
const JOURNAL_PER_STATE = 0.9;

export interface Subject {
  readonly cluster: LedgerCluster;
  readonly client: Client;
  readonly writer: SteadyWriter;
  readonly state_bytes: number;
  /** Results that an event adds to its duration and its pause. */
  readonly findings: { transfer_ms?: number; start_ms?: number; journal_bytes?: number };
}

export interface LedgerEvent {
  readonly name: string;
  /** Selects the target of its pause. */
  readonly kind?: 'fault' | 'cutover';
  /** Work that is not measured. */
  readonly prepare?: (subject: Subject) => Promise<void>;
  readonly run: (subject: Subject) => Promise<void>;
}

export async function repeat(client: Client, value: string, count: number): Promise<void> {
  await Promise.all(Array.from({ length: count }, () => client.request(value)));
}

/** Creates the rows from seeds, so that the log stays short. */
export async function fill(cluster: LedgerCluster, client: Client, megabytes: number): Promise<void> {
  for (let seed = 0; seed * MB_PER_FILL < megabytes; seed++) {
    const share = Math.min(1, megabytes / MB_PER_FILL - seed);
    await client.request(`fill ${seed} ${Math.ceil(share * ROWS_PER_FILL)}`);
  }
  await repeat(client, 'add other', SMALL_REQUESTS);
  await applied(cluster);
}

/** Waits until every application has processed the entries that are committed now. */
export async function applied(cluster: LedgerCluster): Promise<void> {
  const end = await cluster.until('the commit index', (all) =>
    Math.max(...all.map(({ entries }) => entries.chosen)),
  );
  const isApplied = ({ app }: AgentStatus): boolean => 'done' in app && (app.done ?? 0) >= end;
  await cluster.until('applications that have the log', (all) => all.every(isApplied) || undefined);
}

/** The entries of the snapshots that are being saved or received, and of the drafts of audits. */
export function draftEntries({ node }: Machine): number[] {
  const directory = join(node.directory, 'snapshots');
  const files = existsSync(directory) ? readdirSync(directory) : [];
  const drafts = files.filter(
    (file) => file.endsWith('.app') && !files.includes(file.replace(/app$/, 'node')),
  );
  return drafts.map((file) => Number.parseInt(file, 10));
}

/**
 * Whether any node is saving or receiving a snapshot or a draft. Earlier releases do not report all of that in their
 * status. A node may keep the draft of an audit that has ended.
 */
export function hasUnfinishedSnapshot({ members }: LedgerCluster, statuses: readonly AgentStatus[]): boolean {
  const isUnfinished = (machine: Machine, i: number): boolean => {
    const audited = statuses[i]?.audit?.equal?.entry;
    return draftEntries(machine).some((entry) => entry !== audited);
  };
  return members.some(isUnfinished);
}

/** Lengthens the log until every node has a snapshot of the whole state. */
export async function routineSnapshot({
  cluster,
  client,
  state_bytes,
}: Pick<Subject, 'cluster' | 'client' | 'state_bytes'>): Promise<void> {
  const hasSnapshot = ({ snapshots }: AgentStatus): boolean =>
    snapshots?.kept.some(({ bytes }) => bytes > state_bytes / 2) === true;
  // The leader would save its own if the log outran the followers' saves.
  const whenIdle = (all: readonly AgentStatus[]): boolean | undefined =>
    hasUnfinishedSnapshot(cluster, all) ? undefined : all.every(hasSnapshot);
  while (!(await cluster.until('the end of a snapshot', whenIdle))) {
    await repeat(client, PADDING, 2 * PADDINGS_PER_MB);
  }
}

/** Moves the padding out of the entries that `ledger.py` replays at its start. */
export function shortenReplay({ client }: Pick<Subject, 'client'>): Promise<void> {
  return repeat(client, 'add other', SMALL_REQUESTS);
}

async function restartFollower({ cluster }: Subject): Promise<void> {
  const [follower] = await cluster.byRole();
  await cluster.stop(follower);
  await cluster.startAll();
}

async function crashApplication({ cluster }: Subject): Promise<void> {
  const [, , leader] = await cluster.byRole();
  const pidOf = ([status]: readonly AgentStatus[]): number | undefined =>
    (status && appPid(status)) || undefined;
  const pid = await cluster.until('the application', pidOf, [leader]);
  process.kill(pid, 'SIGKILL');
  await cluster.until('another process', (all) => (pidOf(all) ?? pid) !== pid || undefined, [leader]);
  await cluster.ready();
}

async function failOver({ cluster, writer }: Subject): Promise<void> {
  const [, , leader] = await cluster.byRole();
  await leader.node.end('SIGKILL');
  await writer.served(cluster.options.timeout_ms);
  await cluster.startAll();
}

async function stopAndStart({ cluster }: Subject): Promise<void> {
  await Promise.all(cluster.members.map((machine) => cluster.stop(machine)));
  await cluster.startAll();
}

/** The time from the first chunk of the last received snapshot until it was verified and stored. */
async function transfer_ms({ node }: Machine): Promise<number | undefined> {
  const lines = (await readFile(`${node.directory}.log`, 'utf8')).split('\n');
  const [began_ms, ended_ms] = ['snapshot-coming', 'snapshot-received'].map((code) => {
    const line = lines.findLast((text) => text.includes(`"code":"${code}"`));
    return line === undefined ? undefined : new Date((JSON.parse(line) as { time: string }).time).getTime();
  });
  return began_ms === undefined || ended_ms === undefined ? undefined : ended_ms - began_ms;
}

/** The new member is removed again, so that the writer's addresses stay valid. */
async function addMember({ cluster, findings }: Subject): Promise<void> {
  const [follower] = await cluster.byRole();
  const machine = await cluster.newMachine(follower);
  await cluster.paxosd('add', machine.node.name, '--ask', follower.node.name);
  await machine.node.start();
  await cluster.ready([machine]);
  findings.transfer_ms = await transfer_ms(machine);
  await cluster.paxosd('remove', machine.node.name, '--ask', follower.node.name);
  await cluster.discard(machine);
}

async function reinstall(cluster: LedgerCluster, machine: Machine): Promise<void> {
  await cluster.stop(machine);
  await cluster.install(machine);
  await machine.node.start();
  await cluster.ready([machine]);
}

async function migrateByRequest({ cluster, client }: Subject): Promise<void> {
  for (const machine of await cluster.byRole()) await reinstall(cluster, machine);
  await client.request('migrate');
}

/** The last node is restarted only after the cutover, which needs its version to save the state. */
async function upgrade({ cluster }: Subject): Promise<void> {
  cluster.nextVersion();
  const [first, second, leader] = await cluster.byRole();
  await reinstall(cluster, first);
  await reinstall(cluster, second);
  await cluster.until('the cutover', ([old]) => old?.rollout ?? undefined, [leader]);
  await reinstall(cluster, leader);
  await cluster.ready();
}

function backupPath({ options }: LedgerCluster): string {
  return join(options.directory, 'backup');
}

async function backUp({ cluster }: Subject): Promise<void> {
  const [follower] = await cluster.byRole();
  await cluster.paxosd('backup', backupPath(cluster), '--ask', follower.node.name);
}

async function restore({ cluster }: Subject): Promise<void> {
  const machine = await cluster.newMachine();
  const { name, directory } = machine.node;
  await cluster.paxosd('restore', backupPath(cluster), '--listen', name, '--data-dir', directory);
  await machine.node.start();
  await cluster.ready([machine]);
  const client = cluster.client([machine]);
  const { value } = await client.read('other').finally(() => client.close());
  if (Number(value) < SMALL_REQUESTS) throw new BenchError(`the restored counter is only ${value}`);
  await cluster.discard(machine);
  await rm(backupPath(cluster), { recursive: true });
}

async function lengthenJournal({ cluster, client, state_bytes }: Subject): Promise<void> {
  for (let mb = 0; mb < (JOURNAL_PER_STATE * state_bytes) / 1e6; mb += 2) {
    await repeat(client, PADDING, 2 * PADDINGS_PER_MB);
  }
  await repeat(client, 'add other', SMALL_REQUESTS);
  await applied(cluster);
}

/** A node logs `started` when it has read its journal and opened its ports, and so can vote. */
async function startWithLongJournal({ cluster, findings }: Subject): Promise<void> {
  const [{ node }] = await cluster.byRole();
  findings.journal_bytes = (await node.status())?.journal.bytes;
  await node.end('SIGKILL');
  const began_ms = performance.now();
  await node.start();
  findings.start_ms = performance.now() - began_ms;
  await cluster.ready();
}

export const EVENTS: readonly LedgerEvent[] = [
  { name: 'routine snapshot, including its log', run: routineSnapshot },
  {
    name: "a follower's restart",
    kind: 'fault',
    prepare: shortenReplay,
    run: restartFollower,
  },
  { name: 'application crash', kind: 'fault', run: crashApplication },
  { name: 'failover', kind: 'fault', run: failOver },
  { name: 'rolling restart, and a migration by request', kind: 'fault', run: migrateByRequest },
  { name: 'stop and start of all nodes', run: stopAndStart },
  { name: 'new member, until ready', kind: 'fault', run: addMember },
  { name: 'backup', run: backUp },
  { name: 'restore, until ready', run: restore },
  { name: 'upgrade with a cutover', kind: 'cutover', run: upgrade },
  { name: 'upgrade whose load adds an index', run: upgrade },
  {
    name: "a follower's start with a long journal",
    kind: 'fault',
    prepare: lengthenJournal,
    run: startWithLongJournal,
  },
];
