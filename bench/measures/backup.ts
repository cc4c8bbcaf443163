import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { BackupStatus } from '../../src/server/backup/status.js';
import { joinWords } from '../../src/process/shell-words.js';
import { endWithBench } from '../children.js';
import type { BenchCluster } from '../cluster.js';
import { closedLoop, measureLoad, PIPELINED, warmUp, type Context, type Measure } from '../context.js';
import { ProgramClient } from '../kept/program-client.js';
import { LOOPBACK, PROJECT } from '../paths.js';
import { freePorts } from '../ports.js';
import { rss_bytes } from '../proc.js';
import type { Table } from '../report.js';
import { figure, over, quantile } from '../stats.js';
import { BenchError, until } from '../wait.js';

const TIMEOUT_MS = 3_600_000;
const SAMPLE_MS = 100;
const TRANSACTION_MB = 20;
const DAY_S = 86_400;
const MB = 1e6;

/** Measures the cost of a continuous backup to a local directory, and the speed of a restore. */
export const backup: Measure = {
  name: 'backup',
  title: 'Continuous backup',
  steps: ({ rounds }) => 2 * rounds + 2,
  async run(context) {
    return {
      title: 'Continuous backup',
      text: [
        'The store is a directory on the same disk, and the uploader shares the CPUs with the nodes. ' +
          'Three nodes run the key-value application, alternately with and without a backup.',
        'One node then runs bench/kept/program.py, whose rows are half incompressible. The table gives the peak memory of the ' +
          'uploader and of "paxosd restore --database", and the PUTs that a day of constant small writes, or of none, would cost.',
      ],
      tables: [await throughput(context), await sizes(context)],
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

async function sizes(context: Context): Promise<Table> {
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
  const rows: string[][] = [];
  try {
    let written_mb = 0;
    for (const size_mb of [1, 10].map((factor) => factor * context.scale.transaction_mb)) {
      context.step(`a database of ${figure(size_mb)} MB`);
      const uploader = peakMemory(() => uploaderPid(cluster));
      const client = await ProgramClient.open(front);
      for (; written_mb < size_mb; written_mb += Math.min(TRANSACTION_MB, size_mb - written_mb))
        await client.ask(`megabytes/${Math.min(TRANSACTION_MB, size_mb - written_mb)}`);
      const busy = await putsPerDay(context, cluster, () => client.ask('write'));
      const idle = await putsPerDay(context, cluster, () => setTimeout(SAMPLE_MS));
      client.close();
      const { seconds, peak_bytes } = await restore(cluster, size_mb);
      rows.push(
        [size_mb, uploader.stop() / MB, peak_bytes / MB, size_mb / seconds, busy, idle].map((value) =>
          figure(value),
        ),
      );
    }
  } finally {
    await cluster.remove();
  }
  return {
    headings: [
      'database, MB',
      'uploader, MB',
      'restore, MB',
      'restore, MB/s',
      'PUTs a day, writing',
      'PUTs a day, idle',
    ],
    rows,
  };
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

async function restore(
  { folder }: BenchCluster,
  size_mb: number,
): Promise<{ seconds: number; peak_bytes: number }> {
  const script = join(PROJECT, 'dist', 'src', 'cli', 'paxosd.js');
  const words = [script, 'restore', storeOf(folder), '--database', join(folder, `restored-${size_mb}.db`)];
  const from_ms = performance.now();
  const child = endWithBench(spawn(process.execPath, words, { stdio: 'ignore' }));
  const memory = peakMemory(() => child.pid ?? 0);
  const [code] = (await once(child, 'exit')) as [number | null];
  if (code !== 0) throw new BenchError(`paxosd restore exited with ${code}`);
  return { seconds: (performance.now() - from_ms) / 1000, peak_bytes: memory.stop() };
}

function peakMemory(pid: () => number): { stop(): number } {
  let peak_bytes = 0;
  const timer = setInterval(() => (peak_bytes = Math.max(peak_bytes, rss_bytes(pid()))), SAMPLE_MS).unref();
  return { stop: () => (clearInterval(timer), peak_bytes) };
}

/** Returns 0 if the uploader is not running. */
function uploaderPid({ nodes }: BenchCluster): number {
  const pid = nodes[0]?.pid;
  try {
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1').trim().split(' ');
    return Number(
      children.find((child) => readFileSync(`/proc/${child}/cmdline`).includes('continuous/main.js')) ?? 0,
    );
  } catch {
    return 0;
  }
}
