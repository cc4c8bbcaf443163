import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { statSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { endWithBench } from '../children.js';
import type { Context, Measure } from '../context.js';
import { PROGRAM } from '../kept/cluster.js';
import { DirectoryCluster, LONG_TIMEOUT_MS, paxosd, run, type Member } from '../kept/directory-cluster.js';
import { bytesBelow, digestBelow, writeRandomFile } from '../kept/files.js';
import { ProgramClient } from '../kept/program-client.js';
import { freeBytes, measureUsage, untilQuiet, type Usage } from '../kept/usage.js';
import { freePorts } from '../ports.js';
import { figure, quantile } from '../stats.js';
import { BenchError, until } from '../wait.js';

const MB = 1_000_000;
const GB = 1_000 * MB;
const MIB = 2 ** 20;

/** Half of the size is in small files, three tenths in three files, and a fifth in the database. */
const SMALL_FILE_BYTES = 50_000;
const FILES_PER_DIRECTORY = 500;
const TRANSACTION_MB = 20;

/** The most disk space in use, relative to the size of the directory, and a reserve. */
const DISK_FACTOR = 6.5;
const DISK_RESERVE_BYTES = GB;

/** Per client. Enough for several checkpoints of the database. */
const MAX_WRITES = 2_000;
/** Concurrent writes reach checkpoints and resets of the WAL while a cut is reading it. */
const CLIENTS = 16;

/** Prints the number of small writes, and a hash of the large rows. */
const DESCRIBE_DATABASE = `
import hashlib, sqlite3, sys
db, digest = sqlite3.connect(sys.argv[1]), hashlib.sha1()
for (row,) in db.execute("select cast(bytes as blob) from files order by id"): digest.update(row)
print(db.execute("select count(*) from notes").fetchone()[0], digest.hexdigest(), *db.execute("pragma quick_check"))`;

type Stage =
  | 'adoption'
  | 'concurrent writes'
  | 'writes'
  | 'failover'
  | 'writes after failover'
  | 'new replica'
  | 'backup'
  | 'restore';

/** Takes directories of several sizes from the adoption to a restore. */
export const largeDirectory: Measure = {
  name: 'large-directory',
  title: 'Large directories',
  steps: ({ directory }) => 17 * directory.large_gb.length,
  async run(context) {
    const rows: string[][] = [];
    for (const gb of context.scale.directory.large_gb) {
      const needed = gb * GB * DISK_FACTOR + DISK_RESERVE_BYTES;
      const free = freeBytes(context.directory);
      if (free < needed) {
        throw new BenchError(
          `a directory of ${gb} GB needs ${figure(needed / GB)} GB in ${context.directory}, but ${figure(free / GB)} GB are free. Use --gb or --data-dir`,
        );
      }
      rows.push(...(await new SizeRun(context, gb).run()));
    }
    const headings = ['GB', 'stage', 's', 'CPU s', 'bytes written per byte', 'MiB of the largest process'];
    return {
      title: 'Large directories',
      text: [
        'Two replicas and a witness adopt a directory. Per GB it has 10,000 files of 50 kB, three of 100 MB, and a SQLite ' +
          'database of 200 MB. The primary is then killed and deleted, a new replica joins, and a backup is taken and ' +
          'restored. The new replica and the restored directory are compared with the original.',
      ],
      tables: [
        { name: 'stages', headings: [...headings, 'disk GB in use', 'ms per write: p50, p99, max'], rows },
      ],
    };
  },
};

class SizeRun {
  readonly #rows: string[][] = [];
  readonly #free_bytes: number;
  #writes = 0;

  constructor(
    private readonly context: Context,
    private readonly gb: number,
  ) {
    this.#free_bytes = freeBytes(context.directory);
  }

  async run(): Promise<string[][]> {
    const directory = await mkdtemp(join(this.context.directory, 'large-'));
    const backup = join(directory, 'backup');
    const restored = join(directory, 'restored');
    const cluster = await DirectoryCluster.create(this.context, true);
    const original = await this.#replicate(cluster, backup).finally(() => cluster.remove());
    await this.#stage('restore', () => paxosd('restore', backup, '--directory', restored));
    await this.#compare(restored, original);
    await rm(directory, { recursive: true });
    return this.#rows;
  }

  /** Returns the description of the original directory. */
  async #replicate(cluster: DirectoryCluster, backup: string): Promise<string> {
    const [first, second] = cluster.voters;
    this.context.step(`creating ${this.gb} GB`);
    await fill(first.home, this.gb * GB);
    const original = await describe(first.home);
    const bytes = bytesBelow(join(first.home, 'files'));
    await run('sync', ['-f', first.home]);
    await cluster.start();
    await this.#stage('adoption', () => cluster.serving());
    const isReady = async (): Promise<true | undefined> =>
      ((await second.node.status())?.kept?.problem === null && isComplete(second.home, bytes)) || undefined;
    await until('a ready replica', LONG_TIMEOUT_MS, isReady);
    await untilQuiet();
    await this.#writeTo('concurrent writes', first, CLIENTS);
    await this.#writeTo('writes', first);
    if ((await cluster.serving()) !== first) {
      throw new BenchError('the primary has changed during the adoption');
    }
    await first.node.end('SIGKILL');
    await this.#stage('failover', () => cluster.serving(second));
    await this.#writeTo('writes after failover', second);
    await cluster.discard(first);
    await cluster.join();
    await this.#stage('new replica', () => cluster.caughtUp((home) => isComplete(home, bytes, second.home)));
    await cluster.learner.node.end('SIGTERM');
    await this.#compare(cluster.learner.home, original);
    await cluster.discard(cluster.learner);
    await this.#stage('backup', () =>
      paxosd('backup', backup, '--ask', second.node.name, ...cluster.as_operator),
    );
    return original;
  }

  async #stage(name: Stage, act: () => Promise<unknown>, note = (): string => ''): Promise<void> {
    this.context.step(`${this.gb} GB: ${name}`);
    const usage: Usage = await measureUsage(this.context.directory, act);
    const { ms, cpu_ms, written_bytes, peak_bytes, free_bytes } = usage;
    const figures = [ms / 1000, cpu_ms / 1000, written_bytes / (this.gb * GB), peak_bytes / MIB];
    const disk = figure((this.#free_bytes - free_bytes) / GB);
    const row = [String(this.gb), name, ...figures.map(figure), disk, note()];
    this.#rows.push(row);
    // A later stage may fail after many minutes.
    this.context.step(row.join(' | '));
  }

  async #writeTo(name: Stage, { front }: Member, clients = 1): Promise<void> {
    const times: number[] = [];
    const write = async (): Promise<void> => {
      const client = await ProgramClient.open(front);
      const end_ms = performance.now() + 6 * this.context.scale.measure_ms;
      do times.push(await client.ask('write'));
      while (times.length < clients * MAX_WRITES && performance.now() < end_ms);
      client.close();
    };
    await this.#stage(
      name,
      () => Promise.all(Array.from({ length: clients }, write)),
      () => [0.5, 0.99, 1].map((share) => figure(quantile(times, share))).join(', '),
    );
    this.#writes += times.length;
  }

  async #compare(home: string, original: string): Promise<void> {
    const expected = original.replace(/^0/, String(this.#writes));
    const found = await describe(home);
    if (found !== expected) {
      throw new BenchError(`${home} differs from the original: ${found}, not ${expected}`);
    }
  }
}

/** The last check is expensive, so it is made only once the database of `primary` has arrived. */
function isComplete(home: string, bytes: number, primary = home): boolean {
  const [size, expected] = [home, primary].map(
    (one) => statSync(join(one, 'data.db'), { throwIfNoEntry: false })?.size,
  );
  return size === expected && bytesBelow(join(home, 'files')) === bytes;
}

async function describe(home: string): Promise<string> {
  const database = await run('python3', ['-c', DESCRIBE_DATABASE, join(home, 'data.db')]);
  return `${database.trim()} ${digestBelow(join(home, 'files'))}`;
}

async function fill(home: string, bytes: number): Promise<void> {
  for (let i = 0; i < bytes / 2 / SMALL_FILE_BYTES; i++) {
    writeRandomFile(
      join(home, 'files', String(Math.floor(i / FILES_PER_DIRECTORY)), String(i)),
      SMALL_FILE_BYTES,
    );
  }
  for (const name of ['a', 'b', 'c']) writeRandomFile(join(home, 'files', name), Math.round(bytes / 10));
  const [port = 0] = await freePorts(1);
  const program = endWithBench(
    spawn('python3', [PROGRAM, join(home, 'data.db'), String(port)], { stdio: 'ignore' }),
  );
  const client = await ProgramClient.open(port);
  for (let left_mb = Math.ceil(bytes / 5 / MB); left_mb > 0; left_mb -= TRANSACTION_MB) {
    await client.ask(`megabytes/${Math.min(TRANSACTION_MB, left_mb)}`);
  }
  client.close();
  program.kill();
  await once(program, 'exit');
}
