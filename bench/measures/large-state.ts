import { once } from 'node:events';
import { createReadStream, createWriteStream, statfsSync, statSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { describeError } from '../../src/common/errors.js';
import { checkoutsOf, releaseOf, type Checkout, type Context, type Measure } from '../context.js';
import { applied, EVENTS, fill, type LedgerEvent, type Subject } from '../large-state/events.js';
import { LedgerCluster, type Machine } from '../large-state/ledger-cluster.js';
import { SteadyWriter, watchPeaks, type Peaks } from '../large-state/observers.js';
import { LOOPBACK } from '../paths.js';
import type { Table } from '../report.js';
import { figure } from '../stats.js';
import { BenchError } from '../wait.js';

const MB = 1e6;

/** Four machines, each with a database, its WAL during a load, four snapshots and a journal. */
const DISK_PER_STATE = 28;

/** The limit of each wait, after which the run is reported as incomplete. */
const TIMEOUT = { base_ms: 120_000, per_mb_ms: 150 };

const TARGET = { pause_s: 2.5, transfer_mb_per_s: 60, share_of_stream: 0.25, snapshots: 4 };

/** A cutover may pause clients for `base_s` plus `factor` times the bare save, the transfer and the bare load. */
const CUTOVER_TARGET = { base_s: 2, factor: 1.25 };

interface Outcome extends Peaks {
  readonly event: LedgerEvent;
  readonly seconds: number;
  readonly pause_s: number;
}

/** The same work without paxosd. */
interface Bare {
  readonly save_s: number;
  readonly load_s: number;
  readonly stream_mb_per_s: number;
}

interface Run extends Pick<Subject, 'state_bytes' | 'findings'> {
  readonly label: string;
  readonly outcomes: readonly Outcome[];
  readonly bare: Bare;
  /** Why the run has ended early, or what is wrong with the final states. */
  readonly failure: string | undefined;
}

/** Measures the pauses and the resources of an application with a large database, in one run for each size. */
export const largeState: Measure = {
  name: 'large-state',
  title: 'An application with a large database',
  steps: ({ state_mb }) => state_mb.length,
  async run(context) {
    const runs: Run[] = [];
    for (const megabytes of context.scale.state_mb) {
      context.step(`a database of ${megabytes} MB`);
      requireSpace(context.directory, megabytes);
      for (const checkout of checkoutsOf(context)) runs.push(await measureRun(context, checkout, megabytes));
    }
    return {
      title: 'An application with a large database',
      text: [
        'Three nodes with default settings run bench/large-state/ledger.py on SQLite. One client writes every 40 ms ' +
          'and checks each response; the pause is its longest latency. Memory, disk use and snapshots are the ' +
          'highest of any node, and memory excludes the application. At the end, all databases must be equal and ' +
          'contain every acknowledged write.',
      ],
      tables: [eventsTable(runs), targetsTable(runs)],
    };
  },
};

export function timeoutFor_ms(megabytes: number): number {
  return TIMEOUT.base_ms + megabytes * TIMEOUT.per_mb_ms;
}

export function requireSpace(directory: string, megabytes: number): void {
  const { bavail, bsize } = statfsSync(directory);
  const needed_mb = DISK_PER_STATE * megabytes;
  if (bavail * bsize >= needed_mb * MB) return;
  throw new BenchError(`${directory} needs ${needed_mb} MB of free space. Lower --mb, or change --data-dir`);
}

async function measureRun(context: Context, checkout: Checkout, megabytes: number): Promise<Run> {
  const directory = join(context.directory, `large-state-${checkout.name}-${megabytes}`);
  const timeout_ms = timeoutFor_ms(megabytes);
  const cluster = new LedgerCluster({ script: checkout.script, directory, timeout_ms });
  try {
    await cluster.start();
    context.onLoad();
    const [machine] = await cluster.byRole();
    const result = await measureEvents(cluster, machine, megabytes);
    await cluster.kill();
    for (const other of cluster.machines) if (other !== machine) await cluster.discard(other);
    const size = `${figure(megabytes)} MB`;
    const label = context.against === undefined ? size : `${releaseOf(checkout)}, ${size}`;
    return { ...result, label, bare: await measureBare(cluster, machine) };
  } finally {
    await cluster.kill();
    await rm(directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

/** An earlier release may fail an event, so a failure is a result. */
async function measureEvents(
  cluster: LedgerCluster,
  { home }: Machine,
  megabytes: number,
): Promise<Omit<Run, 'label' | 'bare'>> {
  const client = cluster.client();
  const writer_client = cluster.client();
  try {
    await fill(cluster, client, megabytes);
    const state_bytes = statSync(join(home, 'ledger.db')).size;
    const subject = { cluster, client, state_bytes, writer: new SteadyWriter(writer_client), findings: {} };
    const outcomes: Outcome[] = [];
    let failure: string | undefined;
    try {
      for (const event of EVENTS) outcomes.push(await measureEvent(subject, event));
      await checkFinalStates(subject);
    } catch (error) {
      failure = `${EVENTS[outcomes.length]?.name ?? 'final check'}: ${describeError(error)}`;
    }
    return { state_bytes, findings: subject.findings, outcomes, failure };
  } finally {
    client.close();
    writer_client.close();
  }
}

async function measureEvent(subject: Subject, event: LedgerEvent): Promise<Outcome> {
  const { cluster, writer } = subject;
  await event.prepare?.(subject);
  await writer.served(cluster.options.timeout_ms);
  writer.takeLongest_ms();
  const endWatch = watchPeaks(cluster);
  try {
    const began_ms = performance.now();
    await event.run(subject);
    const seconds = (performance.now() - began_ms) / 1000;
    await writer.served(cluster.options.timeout_ms);
    return { event, seconds, pause_s: writer.takeLongest_ms() / 1000, ...endWatch() };
  } finally {
    endWatch();
  }
}

async function checkFinalStates({ cluster, writer }: Subject): Promise<void> {
  await writer.finish();
  await applied(cluster);
  const digests = await Promise.all(cluster.members.map((machine) => cluster.ledger(machine, 'digest')));
  const isRight = (digest: string): boolean =>
    digest === digests[0] && digest.startsWith(`${writer.acknowledged} `);
  if (digests.every(isRight)) return;
  throw new BenchError(
    `after ${writer.acknowledged} writes, the counters and hashes are ${digests.join(', ')}`,
  );
}

async function measureBare(cluster: LedgerCluster, machine: Machine): Promise<Bare> {
  const [save_s = NaN, load_s = NaN] = (await cluster.ledger(machine, 'time')).split(' ').map(Number);
  return { save_s, load_s, stream_mb_per_s: await streamRate(join(machine.home, 'ledger.db')) };
}

/** Copies a file through a TCP connection, and flushes the copy. Resolves to the rate in MB/s. */
async function streamRate(path: string): Promise<number> {
  const server = createServer().listen(0, LOOPBACK);
  try {
    await once(server, 'listening');
    const began_ms = performance.now();
    const sender = connect((server.address() as AddressInfo).port, LOOPBACK);
    const [receiver] = (await once(server, 'connection')) as [Socket];
    await Promise.all([
      pipeline(createReadStream(path, { highWaterMark: MB }), sender),
      pipeline(receiver, createWriteStream(`${path}.copy`, { highWaterMark: MB, flush: true })),
    ]);
    return statSync(path).size / MB / ((performance.now() - began_ms) / 1000);
  } finally {
    server.close();
  }
}

function eventsTable(runs: readonly Run[]): Table {
  const rows = runs.flatMap(({ label, outcomes, state_bytes }) =>
    outcomes.map(({ event, seconds, pause_s, memory_bytes, disk_bytes, snapshots }) => [
      `${label}: ${event.name}`,
      ...[seconds, pause_s, memory_bytes / MB, disk_bytes / state_bytes].map(figure),
      String(snapshots),
    ]),
  );
  return {
    name: 'events',
    headings: ['event', 's', 'pause, s', 'memory, MB', 'disk ÷ state', 'snapshots'],
    rows,
  };
}

function targetsTable(runs: readonly Run[]): Table {
  const rows = runs.flatMap((run) =>
    targetsOf(run).map(([what, ...cells]) => [`${run.label}: ${what}`, ...cells]),
  );
  return { name: 'targets', headings: ['measure', 'result', 'target'], rows };
}

function targetsOf({ outcomes, findings, state_bytes, bare, failure }: Run): [string, string, string][] {
  const text = (value: number | undefined): string => (value === undefined ? '–' : figure(value));
  const highest = (field: 'pause_s' | 'snapshots', kind?: LedgerEvent['kind']): number | undefined => {
    const values = outcomes
      .filter(({ event }) => kind === undefined || event.kind === kind)
      .map((one) => one[field]);
    return values.length === 0 ? undefined : Math.max(...values);
  };
  const { transfer_ms, start_ms, journal_bytes } = findings;
  const transfer_s = transfer_ms && transfer_ms / 1000;
  const bare_s = transfer_s && bare.save_s + transfer_s + bare.load_s;
  const least_rate = Math.min(TARGET.transfer_mb_per_s, TARGET.share_of_stream * bare.stream_mb_per_s);
  return [
    ['final states', failure ?? 'equal and complete', 'equal and complete'],
    [
      'pause of a failover, restart, crash or new member, s',
      text(highest('pause_s', 'fault')),
      `≤ ${TARGET.pause_s}`,
    ],
    ['transfer, MB/s', text(transfer_s && state_bytes / MB / transfer_s), `≥ ${figure(least_rate)}`],
    [
      'pause of a cutover, s',
      text(highest('pause_s', 'cutover')),
      `≤ ${text(bare_s && CUTOVER_TARGET.base_s + CUTOVER_TARGET.factor * bare_s)}`,
    ],
    ['snapshots on a node', String(highest('snapshots') ?? '–'), `≤ ${TARGET.snapshots}`],
    ['long journal, MB', text(journal_bytes && journal_bytes / MB), ''],
    ['start with that journal, until the node votes, s', text(start_ms && start_ms / 1000), ''],
    ['bare save, s', figure(bare.save_s), ''],
    ['bare load, s', figure(bare.load_s), ''],
    ['plain stream with a flush, MB/s', figure(bare.stream_mb_per_s), ''],
  ];
}
