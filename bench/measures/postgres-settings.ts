/**
 * Measures the settings that docs/guides/recipes.md recommends for a PostgreSQL server under `--keep DIR`.
 * Each commit changes a WAL segment, which the primary compares in full. A spread checkpoint also keeps
 * changing the table's file, so the measurement has one period without a checkpoint and one with.
 */
import { execFile } from 'node:child_process';
import { chmodSync, chownSync, mkdirSync, readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { joinWords } from '../../src/process/shell-words.js';
import { appPid, type BenchCluster } from '../cluster.js';
import type { Context, Measure } from '../context.js';
import { postgresPrograms, serverUser } from '../kept/postgres.js';
import { LOOPBACK } from '../paths.js';
import { freePorts } from '../ports.js';
import { treeCpu_us } from '../proc.js';
import { over } from '../stats.js';
import { until } from '../wait.js';

/** Only the primary compares files, and replicas would take the cores from the other settings. */
const NODES = 1;
const START_TIMEOUT_MS = 600_000;
const STATUS_POLL_MS = 250;
const MIB = 2 ** 20;

/** The clusters share the cores, which must cause neither an election nor a failover. */
const TIMEOUT_FLAGS = ['--leader-timeout-ms', '2000', '--failover-grace-ms', '120000'];

/** The shortest `checkpoint_timeout` that PostgreSQL accepts. A period is one such interval. */
const PERIOD_S = 30;

/** The scale of pgbench, at which the largest table has 26 MiB. */
const TABLE_SCALE = 2;

interface Variant {
  readonly name: string;
  readonly segment_mib: number;
  readonly completion_target: number;
}

const VARIANTS: readonly Variant[] = [
  { name: 'defaults', segment_mib: 16, completion_target: 0.9 },
  { name: 'small segments', segment_mib: 1, completion_target: 0.9 },
  { name: 'small segments, immediate checkpoints', segment_mib: 1, completion_target: 0 },
];

const PERIODS = ['without a checkpoint', 'with a checkpoint'] as const;

interface Period {
  readonly commits_per_s: number;
  /** What the primary's node and replica process have read, per commit. */
  readonly read_mib: number;
  /** The CPU time of all nodes and the server, per commit. */
  readonly cpu_ms: number;
}

/** Runs one of PostgreSQL's programs, and resolves to its output. */
type Tool = (program: string, ...words: string[]) => Promise<string>;

/** A replicated server that accepts clients. */
interface Server {
  /** Runs pgbench, and resolves to the number of commits. */
  load(seconds: number): Promise<number>;
  checkpoint(): Promise<unknown>;
  /** The primary's node and its replica process. */
  readonly primary_pids: readonly number[];
  readonly node_pids: readonly number[];
}

export const postgresSettings: Measure = {
  name: 'postgres-settings',
  title: 'Settings of a replicated PostgreSQL server',
  steps: ({ rounds }) => rounds,
  async run(context) {
    const { title } = this;
    const programs = postgresPrograms();
    if (programs === undefined) {
      return { title, text: ["Skipped: this needs Debian's postgresql."], tables: [] };
    }
    if (context.scale.name === 'tiny' || context.scale.name === 'quick') {
      return { title, text: ['Skipped: this run is too short for a checkpoint.'], tables: [] };
    }
    const rounds = await withServers(context, programs, VARIANTS, async (servers) => {
      await Promise.all(servers.map((server) => server.load(Math.ceil(context.scale.compile_ms / 1000))));
      const results: Period[][][] = [];
      for (let round = 1; round <= context.scale.rounds; round++) {
        context.step(`PostgreSQL's settings, round ${round}`);
        context.onLoad();
        results.push(await Promise.all(servers.map(measureRound)));
      }
      return results;
    });
    const text = [
      'Each setting has a cluster of one node, and all are loaded at the same time. One client runs ' +
        `pgbench --skip-some-updates at scale ${TABLE_SCALE} through the primary's proxy. A round has two periods ` +
        `of ${PERIOD_S} s, and a checkpoint starts with the second.`,
    ];
    const headings = ['settings', 'period', 'commits/s', 'MiB read per commit', 'CPU ms per commit'];
    const rows = VARIANTS.flatMap(({ name }, variant) =>
      PERIODS.map((period, i) => {
        const cell = (field: keyof Period): string =>
          over(rounds, (round) => round[variant]?.[i]?.[field] ?? 0);
        return [name, period, cell('commits_per_s'), cell('read_mib'), cell('cpu_ms')];
      }),
    );
    return { title, text, tables: [{ headings, rows }] };
  },
};

/** Starts a server for each variant, one after another, and removes them after `use`. */
function withServers<T>(
  context: Context,
  programs: string,
  [variant, ...others]: readonly Variant[],
  use: (servers: readonly Server[]) => Promise<T>,
): Promise<T> {
  if (variant === undefined) return use([]);
  return withServer(context, programs, variant, (first) =>
    withServers(context, programs, others, (further) => use([first, ...further])),
  );
}

async function withServer<T>(
  context: Context,
  programs: string,
  variant: Variant,
  use: (server: Server) => Promise<T>,
): Promise<T> {
  // The server may run as another user, who must be able to enter the private directories.
  chmodSync(context.directory, 0o711);
  const directory = await mkdtemp(join(context.directory, 'postgres-'));
  chmodSync(directory, 0o711);
  const options = { ...serverUser(), cwd: directory, env: { HOME: directory, LC_ALL: 'C', PGUSER: 'bench' } };
  const tool: Tool = async (program, ...words) =>
    (await promisify(execFile)(join(programs, program), words, options)).stdout;
  try {
    const data = Array.from({ length: NODES }, (_unused, i) => dataDirectory(directory, i));
    const ports = await freePorts(2 * NODES);
    await createDatabase(tool, data[0] ?? '', ports[NODES] ?? 0, variant);
    const runs = (i: number): string[] => [
      ...['--run', serverCommand(programs, data[i] ?? '', ports[NODES + i] ?? 0, variant)],
      ...['--keep', data[i] ?? '', '--keep-ignore', '/postmaster.pid'],
      ...['--front', `${LOOPBACK}:${ports[i]}=${ports[NODES + i]}`, '--front-mode', 'tcp'],
      ...TIMEOUT_FLAGS,
    ];
    const cluster = await context.freshCluster(NODES, { runs });
    try {
      return await use(await serverOf(tool, cluster, ports));
    } finally {
      await cluster.remove('SIGKILL');
    }
  } finally {
    // A server outlives its killed node briefly, and may still create files.
    await rm(directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

function dataDirectory(directory: string, machine: number): string {
  const data = join(directory, `machine-${machine}`, 'data');
  mkdirSync(data, { recursive: true });
  chmodSync(data, 0o700);
  const user = serverUser();
  if (user !== undefined) chownSync(data, user.uid, user.gid);
  return data;
}

const urlOf = (port: number): string => `postgresql://${LOOPBACK}:${port}/postgres`;

function serverFlags(port: number, { completion_target }: Variant): string[] {
  const settings = [
    `port=${port}`,
    `listen_addresses=${LOOPBACK}`,
    'unix_socket_directories=',
    `checkpoint_timeout=${PERIOD_S}`,
    `checkpoint_completion_target=${completion_target}`,
  ];
  return settings.flatMap((setting) => ['-c', setting]);
}

function serverCommand(programs: string, data: string, port: number, variant: Variant): string {
  const user = serverUser();
  const as_user = user ? ['setpriv', `--reuid=${user.uid}`, `--regid=${user.gid}`, '--clear-groups'] : [];
  return joinWords([...as_user, join(programs, 'postgres'), '-D', data, ...serverFlags(port, variant)]);
}

/** Fills the tables without paxosd, which is much faster. */
async function createDatabase(tool: Tool, data: string, port: number, variant: Variant): Promise<void> {
  const flags = ['--username=bench', '--auth=trust', '--no-sync', `--wal-segsize=${variant.segment_mib}`];
  await tool('initdb', ...flags, data);
  // The first copy would otherwise include all WAL segments of this load.
  const small_wal = ['-c', 'min_wal_size=32MB', '-c', 'max_wal_size=32MB'];
  const server = joinWords([...serverFlags(port, variant), ...small_wal]);
  await tool('pg_ctl', 'start', '--pgdata', data, '--log', '/dev/null', '--options', server);
  try {
    await tool('pgbench', '--initialize', '--quiet', `--scale=${TABLE_SCALE}`, urlOf(port));
  } finally {
    await tool('pg_ctl', 'stop', '--pgdata', data);
  }
}

async function serverOf(tool: Tool, { nodes }: BenchCluster, ports: readonly number[]): Promise<Server> {
  const findPrimary = async (): Promise<number | undefined> => {
    const all = await Promise.all(nodes.map((node) => node.status()));
    const primary = all.findIndex((one) => one?.role === 'leader' && one.kept?.runs_on === one.address);
    return primary >= 0 && all.every((one) => one?.ready === true) ? primary : undefined;
  };
  const primary = await until('a leader that runs PostgreSQL', START_TIMEOUT_MS, findPrimary, STATUS_POLL_MS);
  const url = urlOf(ports[primary] ?? 0);
  await until('PostgreSQL to accept clients', START_TIMEOUT_MS, () =>
    tool('pg_isready', '--dbname', url).catch(() => undefined),
  );
  const status = await nodes[primary]?.status();
  return {
    async load(seconds) {
      const output = await tool('pgbench', '--no-vacuum', '--skip-some-updates', `--time=${seconds}`, url);
      return Number(/actually processed: (\d+)/.exec(output)?.[1]);
    },
    checkpoint: () => tool('psql', '--no-psqlrc', '--command', 'checkpoint', url),
    primary_pids: [nodes[primary]?.pid ?? 0, status ? appPid(status) : 0],
    node_pids: nodes.map(({ pid }) => pid),
  };
}

async function measureRound(server: Server): Promise<Period[]> {
  // This restarts the server's timer, so the next checkpoint begins with the second period.
  await server.checkpoint();
  return [await measurePeriod(server), await measurePeriod(server)];
}

async function measurePeriod(server: Server): Promise<Period> {
  const read_before = read_bytes(server.primary_pids);
  const cpu_before_us = treeCpu_us(server.node_pids);
  const commits = await server.load(PERIOD_S);
  return {
    commits_per_s: commits / PERIOD_S,
    read_mib: (read_bytes(server.primary_pids) - read_before) / MIB / commits,
    cpu_ms: (treeCpu_us(server.node_pids) - cpu_before_us) / 1000 / commits,
  };
}

/** The bytes that these processes have read so far, including those from the page cache. */
function read_bytes(pids: readonly number[]): number {
  const texts = pids.map((pid) => readFileSync(`/proc/${pid}/io`, 'latin1'));
  return texts.reduce((sum, text) => sum + Number(/^rchar: (\d+)/m.exec(text)?.[1]), 0);
}
