import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { statfs } from 'node:fs/promises';
import { request, type IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import type { Context, Measure } from '../context.js';
import { KeptCluster } from '../kept/cluster.js';
import { ProgramClient } from '../kept/program-client.js';
import { LOOPBACK } from '../paths.js';
import { cpu_us, sharedRss_bytes } from '../proc.js';
import type { Table } from '../report.js';
import { figure, over, quantile } from '../stats.js';
import { pause, until } from '../wait.js';

const MB = 1_000_000;
const MIB = 2 ** 20;

const SMALL_FILE_BYTES = 1_000;

/** Files that one request creates: at most this many, and this many bytes. */
const BATCH = { files: 1_000, bytes: 20 * MB };

/** Three nodes, each with the directory, its replica and a part of the log. */
const DISK_FACTOR = 7.5;

const MAX_FAILOVERS = 10;

const QUIET = { cores: 0.35, sample_ms: 2_000, timeout_ms: 600_000 };

/** The actions of `program.py`: a query, a row, and a new file of 20 kB. */
const ACTIONS = ['read', 'write', 'files/1/20000'];

/** Measures how the cost of `--keep DIR` depends on the directory. */
export const keptDirectory: Measure = {
  name: 'kept-directory',
  title: 'Directory replication',
  steps: ({ directory, rounds }) => directory.files.length + directory.mb.length + rounds,
  async run(context) {
    return {
      title: 'Directory replication',
      text: [
        'Three nodes replicate the directory of bench/kept/program.py. The first table gives the latency of one client by ' +
          'the number of files, and the resident memory of a node together with its replica process.',
        'The second gives the time from killing the primary until another proxy responds, for a directory of 1 MB files.',
        'The third gives the longest wait of a client that writes rows while another uploads one incompressible file.',
      ],
      tables: [await byFiles(context), await bySize(context), await duringUpload(context)],
    };
  },
};

async function withCluster(
  context: Context,
  measure: (cluster: KeptCluster) => Promise<void>,
): Promise<void> {
  const cluster = await KeptCluster.start(context);
  try {
    await measure(cluster);
  } finally {
    await cluster.remove();
  }
}

async function createFiles(cluster: KeptCluster, count: number, bytes: number): Promise<void> {
  const client = await ProgramClient.open((await cluster.placement()).primary.front);
  const batch = Math.min(BATCH.files, Math.floor(BATCH.bytes / bytes));
  for (let left = count; left > 0; left -= batch) await client.ask(`files/${Math.min(left, batch)}/${bytes}`);
  client.close();
  await cluster.restartStopped();
}

/** The latencies of one client, until `isOver`. */
async function latencies(port: number, action: string, isOver: () => boolean): Promise<number[]> {
  const client = await ProgramClient.open(port);
  const times: number[] = [];
  do times.push(await client.ask(action));
  while (!isOver());
  client.close();
  return times;
}

function after(ms: number): () => boolean {
  const until_ms = performance.now() + ms;
  return () => performance.now() >= until_ms;
}

/** Waits until the snapshots and checkouts that follow the creation of many files have ended. */
async function untilQuiet(pids: readonly number[]): Promise<void> {
  const used_us = (): number => pids.reduce((sum, pid) => sum + cpu_us(pid), 0);
  await until('an idle cluster', QUIET.timeout_ms, async () => {
    const before_us = used_us();
    await pause(QUIET.sample_ms);
    return used_us() - before_us < QUIET.cores * QUIET.sample_ms * 1000 || undefined;
  });
}

/** One cluster for each size. They take turns, because the machine's speed varies. */
async function byFiles(context: Context): Promise<Table> {
  const { directory, rounds, compile_ms, measure_ms } = context.scale;
  const subjects: { files: number; cluster: KeptCluster; medians: number[][] }[] = [];
  const turn = async (cluster: KeptCluster, action: string, for_ms: number): Promise<number> =>
    quantile(await latencies((await cluster.placement()).primary.front, action, after(for_ms)), 0.5);
  const rows: string[][] = [];
  try {
    for (const files of directory.files) {
      context.step(`a directory of ${files} files`);
      const cluster = await KeptCluster.start(context);
      subjects.push({ files, cluster, medians: ACTIONS.map(() => []) });
      await createFiles(cluster, files, SMALL_FILE_BYTES);
      for (const action of ACTIONS) await turn(cluster, action, compile_ms / 2);
    }
    for (const { cluster } of subjects) await untilQuiet(await cluster.pids());
    context.onLoad();
    for (let round = 0; round < 2 * rounds; round++) {
      for (const [i, action] of ACTIONS.entries()) {
        for (const { cluster, medians } of subjects) {
          medians[i]?.push(await turn(cluster, action, measure_ms / 4));
        }
      }
    }
    for (const { files, cluster, medians } of subjects) {
      const pids = await cluster.pids();
      const nodes = pids.splice(0, pids.length / 2);
      const most_bytes = Math.max(...nodes.map((pid, i) => sharedRss_bytes([pid, pids[i] ?? 0])));
      rows.push([figure(files), ...medians.map((all) => over(all, (ms) => ms)), figure(most_bytes / MIB)]);
    }
  } finally {
    await Promise.all(subjects.map(({ cluster }) => cluster.remove()));
  }
  return {
    headings: ['files', 'p50 ms, read', 'p50 ms, row', 'p50 ms, 20 kB file', 'MiB of the largest node'],
    rows,
  };
}

async function bySize(context: Context): Promise<Table> {
  const { directory, failovers } = context.scale;
  const rows: string[][] = [];
  await withCluster(context, async (cluster) => {
    let created = 0;
    for (const mb of directory.mb) {
      context.step(`failover with a directory of ${mb} MB`);
      const { bavail, bsize } = await statfs(cluster.directory);
      if (bavail * bsize < (mb - created) * MB * DISK_FACTOR) {
        rows.push([figure(mb), '0', 'not enough disk space']);
        continue;
      }
      await createFiles(cluster, mb - created, MB);
      created = mb;
      const waits_ms: number[] = [];
      while (waits_ms.length < Math.min(failovers, MAX_FAILOVERS)) waits_ms.push(await cluster.failOver());
      await cluster.restartStopped();
      rows.push([figure(mb), figure(waits_ms.length), over(waits_ms, (ms) => ms)]);
    }
  });
  return { headings: ['directory, MB', 'primaries killed', 'ms until another proxy responds'], rows };
}

async function upload(port: number, mb: number): Promise<void> {
  const headers = { 'content-length': mb * MB };
  const sending = request({ host: LOOPBACK, port, method: 'PUT', headers, agent: false });
  function* chunks(): Generator<Buffer> {
    for (let i = 0; i < mb; i++) yield randomBytes(MB);
  }
  const [[response]] = await Promise.all([
    once(sending, 'response') as Promise<[IncomingMessage]>,
    pipeline(Readable.from(chunks()), sending),
  ]);
  response.resume();
}

async function duringUpload(context: Context): Promise<Table> {
  const { directory, rounds } = context.scale;
  const results: { upload_ms: number; wait_ms: number }[] = [];
  await withCluster(context, async (cluster) => {
    for (let round = 1; round <= rounds; round++) {
      context.step(`an upload of ${directory.upload_mb} MB, round ${round}`);
      const { front } = (await cluster.placement()).primary;
      (await ProgramClient.open(front)).close();
      context.onLoad();
      const from_ms = performance.now();
      let upload_ms: number | undefined;
      const [times] = await Promise.all([
        latencies(front, 'write', () => upload_ms !== undefined),
        upload(front, directory.upload_mb).finally(() => (upload_ms = performance.now() - from_ms)),
      ]);
      results.push({ upload_ms: upload_ms ?? 0, wait_ms: quantile(times, 1) });
    }
  });
  return {
    headings: ['upload, MB', 's for the upload', 'longest wait of another client, ms'],
    rows: [
      [
        figure(directory.upload_mb),
        over(results, ({ upload_ms }) => upload_ms / 1000),
        over(results, ({ wait_ms }) => wait_ms),
      ],
    ],
  };
}
