import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { BackupStatus } from '../../src/server/backup/status.js';
import { joinWords } from '../../src/process/shell-words.js';
import { endWithBench } from '../children.js';
import type { BenchCluster } from '../cluster.js';
import { closedLoop, PIPELINED, type Context, type Measure } from '../context.js';
import { KeptCluster } from '../kept/cluster.js';
import { ProgramClient } from '../kept/program-client.js';
import { LOOPBACK, PAXOSD, PROJECT } from '../paths.js';
import { freePorts } from '../ports.js';
import type { Table } from '../report.js';
import { figure, over } from '../stats.js';
import { BenchError, until } from '../wait.js';
import { requestsPerDay } from './backup-requests.js';
import { timesAt } from './kept.js';

const TIMEOUT_MS = 3_600_000;
const SAMPLE_MS = 100;
const TRANSACTION_MB = 20;
const DAY_S = 86_400;

/** Measures the cost of a continuous backup to a local directory, and the speed of a restore. */
export const backup: Measure = {
  name: 'backup',
  title: 'Continuous backup',
  steps: ({ rounds }) => 2 * rounds + 2,
  async run(context) {
    const tables = [await throughput(context), await database(context)];
    context.step('simulated days');
    tables.push(await requestsPerDay([Infinity, 60, ...(context.scale.rounds > 1 ? [10, 1] : [])]));
    return {
      title: 'Continuous backup',
      text: [
        'The store is a directory on the same disk, and the uploader shares the CPUs with the nodes. ' +
          'Two clusters of three nodes, one with a backup every second, are loaded in turns.',
        'One node then runs bench/kept/program.py, whose rows are half incompressible. The second table gives the speed of ' +
          '"paxosd restore --database", and the PUTs that a day of constant small writes, or of none, would cost.',
        'The third table counts the requests of a day with one upload per write, and of a restore at its end. It runs the uploader ' +
          'with a simulated clock, log and store.',
      ],
      tables,
    };
  },
};

const storeOf = (directory: string): string => join(directory, 'store');

/** A cluster under test, and one turn of its load, which resolves to the writes per second. */
interface Subject {
  readonly cluster: Pick<BenchCluster, 'roles' | 'remove'>;
  readonly turn: (for_ms: number) => Promise<number>;
}

/** The machine's speed varies, so the two clusters take this many short turns in each round. */
const TURNS = 4;
const PROGRAM_CLIENTS = 4;

async function application(context: Context, flags: readonly string[]): Promise<Subject> {
  const cluster = await context.freshCluster(3, { runs: () => ['--app', 'kvapp', ...flags] });
  const turn = async (measure_ms: number): Promise<number> => {
    const plan = { ...closedLoop(context, cluster, PIPELINED), warm_up_ms: 0, measure_ms };
    return ((await context.generator.run(plan)).totals.answered * 1000) / measure_ms;
  };
  return { cluster, turn };
}

async function program(context: Context, flags: readonly string[]): Promise<Subject> {
  const cluster = await KeptCluster.start(context, { flags });
  const { front } = (await cluster.placement()).primary;
  const load = { action: 'write', clients: PROGRAM_CLIENTS } as const;
  return { cluster, turn: async (for_ms) => ((await timesAt(front, load, for_ms)).length * 1000) / for_ms };
}

async function throughput(context: Context): Promise<Table> {
  const rows: string[][] = [];
  for (const [name, start] of [
    [`SQLite program, ${PROGRAM_CLIENTS} clients`, program],
    ['key-value application, 10 × 50', application],
  ] as const) {
    const without = await start(context, []);
    const store = await mkdtemp(join(context.directory, 'store-'));
    const with_backup = await start(context, ['--backup-to', store, '--backup-every', '1s']);
    try {
      rows.push([name, ...(await compare(context, name, without, with_backup))]);
    } finally {
      await Promise.all([without, with_backup].map(({ cluster }) => cluster.remove()));
    }
  }
  return {
    name: 'cost',
    headings: ['load', 'writes/s without a backup', 'writes/s with a backup', 'cost, %'],
    rows,
  };
}

async function compare(
  context: Context,
  name: string,
  without: Subject,
  with_backup: Subject,
): Promise<string[]> {
  const { rounds, compile_ms, measure_ms } = context.scale;
  // The daily verification would otherwise fall into a turn.
  await until(
    'the first verification',
    TIMEOUT_MS,
    async () => (await with_backup.cluster.roles()).status.backup?.verified_at_ms ?? undefined,
    SAMPLE_MS,
  );
  const pair = async (for_ms: number): Promise<[number, number]> => {
    const rates: [number, number] = [await without.turn(for_ms), await with_backup.turn(for_ms)];
    await uploaded(with_backup.cluster);
    return rates;
  };
  await pair(compile_ms);
  const pairs: [number, number][] = [];
  for (let round = 1; round <= rounds; round++) {
    context.step(`${name}, with and without a backup, round ${round}`);
    for (let turn = 0; turn < TURNS; turn++) pairs.push(await pair((2 * measure_ms) / TURNS));
  }
  return [
    over(pairs, ([rate]) => rate),
    over(pairs, ([, rate]) => rate),
    over(pairs, ([a, b]) => 100 * (1 - b / a)),
  ];
}

async function database(context: Context): Promise<Table> {
  const [front = 0, port = 0] = await freePorts(2);
  const runs = (_node: number, directory: string): string[] => {
    const file = join(directory, 'machine', 'data.db');
    const run = joinWords(['python3', join(PROJECT, 'bench', 'kept', 'program.py'), file, String(port)]);
    return [
      '--run',
      run,
      '--keep',
      dirname(file),
      '--front',
      `${LOOPBACK}:${front}=${port}`,
      '--backup-to',
      storeOf(directory),
      '--backup-async',
    ];
  };
  const cluster = await context.freshCluster(1, { runs });
  try {
    const size_mb = context.scale.transaction_mb;
    context.step(`a database of ${figure(size_mb)} MB`);
    const client = await ProgramClient.open(front);
    for (let written_mb = 0; written_mb < size_mb; written_mb += TRANSACTION_MB) {
      await client.ask(`megabytes/${Math.min(TRANSACTION_MB, size_mb - written_mb)}`);
    }
    // The first verification stores a record, which a short measurement would extrapolate.
    await until(
      'a verification',
      TIMEOUT_MS,
      async () => (await uploaded(cluster)).verified_at_ms ?? undefined,
    );
    const busy = await putsPerDay(context, cluster, () => client.ask('write'));
    const idle = await putsPerDay(context, cluster, () => setTimeout(SAMPLE_MS));
    client.close();
    await cluster.nodes[0]?.end('SIGTERM');
    const row = [size_mb, size_mb / (await restoreSeconds(cluster)), busy, idle];
    return {
      headings: ['database, MB', 'restore, MB/s', 'PUTs a day, writing', 'PUTs a day, idle'],
      rows: [row.map((value) => figure(value))],
    };
  } finally {
    await cluster.remove();
  }
}

function uploaded(cluster: Subject['cluster']): Promise<BackupStatus> {
  return until('the backup to catch up', TIMEOUT_MS, async () => {
    const { backup: status } = (await cluster.roles()).status;
    return status?.timeline !== null && status?.lag_ms === 0 ? status : undefined;
  });
}

async function putsPerDay(
  context: Context,
  cluster: BenchCluster,
  act: () => Promise<unknown>,
): Promise<number> {
  const before = await uploaded(cluster);
  const from_ms = performance.now();
  while (performance.now() - from_ms < context.scale.measure_ms) await act();
  const { requests } = await uploaded(cluster);
  return ((requests.put - before.requests.put) * DAY_S * 1000) / (performance.now() - from_ms);
}

async function restoreSeconds({ directory }: BenchCluster): Promise<number> {
  const words = [PAXOSD, 'restore', storeOf(directory), '--directory', join(directory, 'restored')];
  const from_ms = performance.now();
  const child = endWithBench(spawn(process.execPath, words, { stdio: 'ignore' }));
  const [code] = (await once(child, 'exit')) as [number | null];
  if (code !== 0) throw new BenchError(`paxosd restore exited with ${code}`);
  return (performance.now() - from_ms) / 1000;
}
