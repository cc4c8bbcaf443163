import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createReadStream } from 'node:fs';
import { mkdtemp, rm, stat } from 'node:fs/promises';
import { request } from 'node:http';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { endWithBench } from '../children.js';
import type { Context, Measure } from '../context.js';
import { DirectoryCluster, paxosd, run } from '../kept/directory-cluster.js';
import { bytesBelow, digestBelow, writeRandomFile } from '../kept/files.js';
import { ProgramClient } from '../kept/program-client.js';
import { measureUsage, untilQuiet, type Usage } from '../kept/usage.js';
import { benchProgram, LOOPBACK } from '../paths.js';
import { freePorts } from '../ports.js';
import { figure, median, over } from '../stats.js';
import { BenchError, pause } from '../wait.js';

const MB = 1_000_000;
const READ = { highWaterMark: 2 ** 20 };

/** The other client pauses this long after each write. */
const WRITE_PAUSE_MS = 100;

const PATHS = ['stream to three', 'upload', 'adoption', 'stream to one', 'catch-up', 'restore'] as const;
type Round = Record<(typeof PATHS)[number], Usage> & { readonly wait_ms: number };

/** Measures the paths of one large file, relative to a minimal stream. */
export const bulk: Measure = {
  name: 'bulk',
  title: 'Bulk data',
  steps: ({ rounds }) => rounds,
  async run(context) {
    const mb = context.scale.directory.upload_mb;
    const rounds: Round[] = [];
    while (rounds.length < context.scale.rounds) {
      context.step(`a file of ${mb} MB, round ${rounds.length + 1}`);
      const directory = await mkdtemp(join(context.directory, 'bulk-'));
      rounds.push(await measureRound(context, directory, mb * MB));
      await rm(directory, { recursive: true });
    }
    const rows = PATHS.map((path, i) => [
      path,
      over(rounds, (round) => (1000 * mb) / round[path].ms),
      over(rounds, (round) => round[i < 3 ? 'stream to three' : 'stream to one'].ms / round[path].ms),
      figure(median(rounds, (round) => round[path].cpu_ms / mb)),
      figure(median(rounds, (round) => round[path].written_bytes / (mb * MB))),
      path === 'upload' ? over(rounds, ({ wait_ms }) => wait_ms) : '',
    ]);
    const headings = ['path', 'MB/s', 'share of the stream', 'CPU ms/MB', 'bytes written per byte'];
    return {
      title: 'Bulk data',
      text: [
        `One incompressible file of ${mb} MB in a directory that three nodes replicate. The baseline is a Node.js stream to ` +
          'three processes, or one, that hash, write and flush it. During the upload, another client writes ten rows a second.',
        'CPU time and writes are those of all processes, including the background work that follows. The cost of starting ' +
          'with an empty directory is subtracted from the adoption, and that of starting the command from the restore.',
      ],
      tables: [{ name: 'paths', headings: [...headings, 'longest wait of another client, ms'], rows }],
    };
  },
};

async function measureRound(context: Context, directory: string, bytes: number): Promise<Round> {
  const source = join(directory, 'source');
  writeRandomFile(source, bytes);
  await run('sync', [source]);
  const three = await stream(directory, source, 3);
  const one = await stream(directory, source, 1);
  context.onLoad();
  const backup = join(directory, 'backup');
  const restored = join(directory, 'restored');
  const { empty, digest, ...served } = await withCluster(context, (cluster) =>
    serve(cluster, source, backup),
  );
  const idle = await measureUsage(directory, () => paxosd('--version'));
  const restore = await measureUsage(directory, () => paxosd('restore', backup, '--directory', restored));
  if (digestBelow(join(restored, 'files')) !== digest) throw new BenchError('the restored file differs');
  const adoption = await withCluster(context, async (cluster) => {
    await run('mv', [join(restored, 'files'), cluster.voters[0].home]);
    return start(cluster);
  });
  const streams = { 'stream to three': three, 'stream to one': one };
  return { ...streams, ...served, adoption: minus(adoption, empty), restore: minus(restore, idle) };
}

function minus(usage: Usage, fixed: Usage): Usage {
  return { ...usage, ms: Math.max(1, usage.ms - fixed.ms), cpu_ms: usage.cpu_ms - fixed.cpu_ms };
}

async function withCluster<T>(context: Context, use: (cluster: DirectoryCluster) => Promise<T>): Promise<T> {
  const cluster = await DirectoryCluster.create(context);
  return use(cluster).finally(() => cluster.remove());
}

async function start(cluster: DirectoryCluster): Promise<Usage> {
  await cluster.start();
  return measureUsage(cluster.directory, () => cluster.serving());
}

async function stream(directory: string, source: string, count: number): Promise<Usage> {
  const ports = (await freePorts(count)).map(String);
  const children = ports.map((port, i) => {
    const words = [
      benchProgram('kept/stream-process'),
      port,
      `${source}-${port}`,
      ...(i === 0 ? ports.slice(1) : []),
    ];
    return endWithBench(spawn(process.execPath, words, { stdio: ['ignore', 'pipe', 'inherit'] }));
  });
  await Promise.all(children.map(({ stdout }) => once(stdout, 'data')));
  const usage = await measureUsage(directory, () => {
    const socket = connect({ host: LOOPBACK, port: Number(ports[0]), allowHalfOpen: true });
    createReadStream(source, READ).pipe(socket);
    return text(socket);
  });
  for (const child of children) if (child.kill()) await once(child, 'exit');
  for (const port of ports) await rm(`${source}-${port}`);
  return usage;
}

/** Starts an empty cluster, uploads the file, adds a replica, and takes a backup. */
async function serve(
  cluster: DirectoryCluster,
  source: string,
  backup: string,
): Promise<Pick<Round, 'upload' | 'catch-up' | 'wait_ms'> & { empty: Usage; digest: string }> {
  const empty = await start(cluster);
  const { front, home } = await cluster.serving();
  const other = await ProgramClient.open(front);
  const bytes = (await stat(source)).size;
  let wait_ms = 0;
  let is_uploading = true;
  const write = async (): Promise<void> => {
    wait_ms = Math.max(wait_ms, await other.ask('write'));
    await pause(WRITE_PAUSE_MS);
    if (is_uploading) return write();
  };
  const writing = write();
  const upload = await measureUsage(cluster.directory, () => {
    const sending = request({
      host: LOOPBACK,
      port: front,
      method: 'PUT',
      headers: { 'content-length': bytes },
      agent: false,
    });
    const sent = [once(sending, 'response'), pipeline(createReadStream(source, READ), sending)];
    return Promise.all(sent).finally(() => {
      is_uploading = false;
      sending.destroy();
    });
  });
  await writing;
  other.close();
  await cluster.join();
  const catch_up = await measureUsage(cluster.directory, () =>
    cluster.caughtUp((path) => bytesBelow(join(path, 'files')) === bytes),
  );
  const digest = digestBelow(join(home, 'files'));
  if (digestBelow(join(cluster.learner.home, 'files')) !== digest) {
    throw new BenchError('the file of the new replica differs');
  }
  await paxosd('backup', backup, '--ask', cluster.voters[0].node.name, ...cluster.as_operator);
  await untilQuiet();
  return { empty, digest, upload, 'catch-up': catch_up, wait_ms };
}
