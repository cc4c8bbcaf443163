import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { BackupStatus } from '../../src/server/backup/status.js';
import { joinWords } from '../../src/process/shell-words.js';
import { endWithBench } from '../children.js';
import type { BenchCluster } from '../cluster.js';
import { closedLoop, measureLoad, PIPELINED, warmUp, type Context, type Measure } from '../context.js';
import { ProgramClient } from '../kept/program-client.js';
import { LOOPBACK, PAXOSD, PROJECT } from '../paths.js';
import { freePorts } from '../ports.js';
import type { Table } from '../report.js';
import { figure, over, quantile } from '../stats.js';
import { BenchError, until } from '../wait.js';
import { requestsPerDay } from './backup-requests.js';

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
          'Three nodes run the key-value application, alternately with and without a backup.',
        'One node then runs bench/kept/program.py, whose rows are half incompressible. The second table gives the speed of ' +
          '"paxosd restore --database", and the PUTs that a day of constant small writes, or of none, would cost.',
        'The third table counts the requests of a day with one upload per write, and of a restore at its end. It runs the uploader ' +
          'with a simulated clock, log and store.',
      ],
      tables,
      plots: [],
    };
  },
};

const storeOf = (folder: string): string => join(folder, 'store');

async function throughput(context: Context): Promise<Table> {
  const [without, with_backup] = [[], []] as [number[], number[]];
  for (let round = 1; round <= context.scale.rounds; round++)
    for (const rates of [without, with_backup]) {
      context.step(`throughput ${rates === without ? 'without' : 'with'} a backup, round ${round}`);
      const flags = (folder: string): string[] => ['--backup-to', storeOf(folder), '--backup-every', '1s'];
      const runs = (_node: number, folder: string): string[] => [
        '--app',
        'kvapp',
        ...(rates === without ? [] : flags(folder)),
      ];
      const cluster = await context.freshCluster(3, { runs });
      try {
        await warmUp(context, cluster);
        const plan = closedLoop(context, cluster, PIPELINED);
        const { result } = await measureLoad(context, cluster, plan);
        rates.push((result.totals.answered * 1000) / (plan.warm_up_ms + plan.measure_ms));
      } finally {
        await cluster.remove();
      }
    }
  const ratios = with_backup.map((rate, i) => rate / (without[i] ?? NaN)).sort((a, b) => a - b);
  const cost = (100 * (1 - quantile(ratios, 0.5))).toFixed(1);
  return {
    headings: ['writes/s without a backup', 'writes/s with a backup', 'cost, %'],
    rows: [[over(without, (rate) => rate), over(with_backup, (rate) => rate), cost]],
  };
}

async function database(context: Context): Promise<Table> {
  const [front = 0, port = 0] = await freePorts(2);
  const runs = (_node: number, folder: string): string[] => {
    const file = join(folder, 'machine', 'data.db');
    const run = joinWords(['python3', join(PROJECT, 'bench', 'kept', 'program.py'), file, String(port)]);
    return [
      '--run',
      run,
      '--keep',
      file,
      '--front',
      `${LOOPBACK}:${front}=${port}`,
      '--backup-to',
      storeOf(folder),
    ];
  };
  const cluster = await context.freshCluster(1, { runs });
  try {
    const size_mb = context.scale.transaction_mb;
    context.step(`a database of ${figure(size_mb)} MB`);
    const client = await ProgramClient.open(front);
    for (let written_mb = 0; written_mb < size_mb; written_mb += TRANSACTION_MB)
      await client.ask(`megabytes/${Math.min(TRANSACTION_MB, size_mb - written_mb)}`);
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

function uploaded(cluster: BenchCluster): Promise<BackupStatus> {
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

async function restoreSeconds({ folder }: BenchCluster): Promise<number> {
  const words = [PAXOSD, 'restore', storeOf(folder), '--database', join(folder, 'restored.db')];
  const from_ms = performance.now();
  const child = endWithBench(spawn(process.execPath, words, { stdio: 'ignore' }));
  const [code] = (await once(child, 'exit')) as [number | null];
  if (code !== 0) throw new BenchError(`paxosd restore exited with ${code}`);
  return (performance.now() - from_ms) / 1000;
}
