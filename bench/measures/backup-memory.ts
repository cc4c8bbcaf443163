import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { Client } from '../../clients/typescript/client.js';
import { joinWords } from '../../src/process/shell-words.js';
import { endWithBench } from '../children.js';
import type { Context, Measure } from '../context.js';
import { BenchNode } from '../node.js';
import { benchProgram, LOOPBACK, PAXOSD } from '../paths.js';
import { freePorts } from '../ports.js';
import { peak_rss_bytes } from '../proc.js';
import { figure } from '../stats.js';
import { BenchError, until } from '../wait.js';

const TIMEOUT_MS = 3_600_000;
const POLL_MS = 200;
const SNAPSHOT_LOG_BYTES = 65_536;
const MIB = 2 ** 20;

/** Measures whether the memory of a backup and of a restore depends on the size of the data. */
export const backupMemory: Measure = {
  name: 'backup-memory',
  title: 'Memory of a continuous backup',
  steps: () => 2,
  async run(context) {
    const rows: string[][] = [];
    for (const factor of [1, 10]) rows.push(await measure(context, factor * context.scale.transaction_mb));
    return {
      title: 'Memory of a continuous backup',
      text: [
        'One node uploads the snapshot of an application to a directory and verifies it; "paxosd restore" then creates a data ' +
          'directory from it. 3% of the snapshot is incompressible. The table gives the peak resident memory of each process.',
      ],
      tables: [{ headings: ['snapshot, MB', 'node, MiB', 'uploader, MiB', 'restore, MiB'], rows }],
    };
  },
};

async function measure(context: Context, size_mb: number): Promise<string[]> {
  context.step(`a snapshot of ${figure(size_mb)} MB`);
  const app = joinWords([process.execPath, benchProgram('large-state-app'), String(size_mb)]);
  const flags = ['--app', app, '--snapshot-log-bytes', String(SNAPSHOT_LOG_BYTES)];
  const cluster = await context.freshCluster(1, { runs: () => flags });
  const { directory } = cluster;
  const { leader: first } = await cluster.roles();
  const store = join(directory, 'store');
  const node = new BenchNode({
    address: first.address,
    http: { address: LOOPBACK, port: String((await freePorts(1))[0]) },
    peers: [],
    directory,
    env: {},
    flags: [...flags, '--backup-to', store, '--backup-async'],
    node_flags: [],
  });
  try {
    // A backup that is enabled after the first snapshot starts by uploading it.
    const client = new Client({ servers: [first.name], timeout_ms: TIMEOUT_MS });
    await client.request('x'.repeat(SNAPSHOT_LOG_BYTES / 2));
    await client.request('x'.repeat(2 * SNAPSHOT_LOG_BYTES)).finally(() => client.close());
    await until('a snapshot', TIMEOUT_MS, async () => (await first.status())?.snapshots?.kept[0], POLL_MS);
    await first.end('SIGTERM');
    await node.start();
    await until('a verification', TIMEOUT_MS, () => verifiedAt(node), POLL_MS);
    const peaks = [peak_rss_bytes(node.pid), peak_rss_bytes(uploaderOf(node))];
    await node.end('SIGTERM');
    await rm(node.directory, { recursive: true });
    peaks.push(await restore(store, node));
    return [size_mb, ...peaks.map((bytes) => Math.round(bytes / MIB))].map((value) => figure(value));
  } finally {
    await node.end('SIGKILL');
    await cluster.remove();
  }
}

async function verifiedAt(node: BenchNode): Promise<number | undefined> {
  const { backup } = (await node.status()) ?? {};
  const failure = backup?.problems.find(({ text }) => text.includes('is failing'));
  if (failure !== undefined) throw new BenchError(failure.text);
  return backup?.verified_at_ms ?? undefined;
}

/** Returns the peak memory of the command. */
async function restore(store: string, { name, directory }: BenchNode): Promise<number> {
  const words = [PAXOSD, 'restore', store, '--listen', name, '--data-dir', directory];
  const child = endWithBench(spawn(process.execPath, words, { stdio: 'ignore' }));
  let peak_bytes = 0;
  const timer = setInterval(() => (peak_bytes = Math.max(peak_bytes, peak_rss_bytes(child.pid ?? 0))), 20);
  const [code] = (await once(child, 'exit')) as [number | null];
  clearInterval(timer);
  if (code !== 0) throw new BenchError(`paxosd restore exited with ${code}`);
  return peak_bytes;
}

function uploaderOf({ pid }: BenchNode): number {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1').trim().split(' ');
  return Number(children.find((child) => readFileSync(`/proc/${child}/cmdline`).includes('continuous/main')));
}
