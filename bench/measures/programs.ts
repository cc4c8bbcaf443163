import { execFileSync } from 'node:child_process';
import { chmod, mkdir, mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { joinWords } from '../../src/process/shell-words.js';
import {
  loadLivedIn,
  READABLE_ROWS,
  type LivedInProgram,
} from '../../test/keep/programs/lived-in/data-sets.js';
import { describeFailure, retry, valueOf } from '../../test/keep/programs/load.js';
import { DATA } from '../../test/keep/programs/program.js';
import { commandIn, runStandalone } from '../../test/keep/programs/standalone.js';
import type { BenchCluster } from '../cluster.js';
import type { Context, Measure } from '../context.js';
import { LOOPBACK, PAXOSD } from '../paths.js';
import { freePorts } from '../ports.js';
import { descendantsCpu_us } from '../proc.js';
import type { Table } from '../report.js';
import { figure, quantile } from '../stats.js';
import { until } from '../wait.js';

const NODES = 3;

/** For the first start, which copies the data to all nodes. */
const START_TIMEOUT_MS = 600_000;
const STATUS_POLL_MS = 250;

/** All nodes share the cores with that copy, which must not cause an election. */
const LEADER_TIMEOUT_MS = 2_000;

/** A slow request is repeated at least this often. */
const MIN_REQUESTS = 5;

const ACTIONS = ['write', 'read'] as const;

interface Cost {
  readonly p50_ms: number;
  /** The mean over the requests, for all processes except the client. */
  readonly cpu_ms: number;
}

type Costs = Readonly<Record<(typeof ACTIONS)[number], Cost>>;

/** One way to run a program: alone, or replicated by the `paxosd.js` in `script`. */
interface Setup {
  readonly name: string;
  readonly script?: string;
}

interface Row {
  readonly program: string;
  readonly mb: number;
  /** By setup; undefined after a failure. */
  readonly costs: (Costs | undefined)[];
}

/** Measures real programs with their default settings and large databases, alone and replicated. */
export const programs: Measure = {
  name: 'programs',
  title: 'Lived-in programs',
  steps: ({ programs: { names, mb } }) => names.length * mb.length,
  async run(context) {
    const { title } = this;
    if (process.env['KEPT_PROGRAMS'] === undefined) {
      const text = [
        'Skipped: install the programs with test/keep/programs/known/get.sh, and set KEPT_PROGRAMS.',
      ];
      return { title, text, tables: [] };
    }
    const setups: Setup[] = [{ name: 'alone' }, { name: 'replicated', script: PAXOSD }];
    if (context.against !== undefined) setups.push({ name: 'other checkout', script: context.against });
    const text = [
      "One client writes rows and then reads rows, without paxosd and through the primary's proxy of three nodes " +
        'with `--keep DIR`. The first table has the median latency in ms. The second has the mean CPU time per ' +
        'request in ms, of the program and all nodes.',
    ];
    const rows: Row[] = [];
    for (const name of context.scale.programs.names) {
      for (const mb of context.scale.programs.mb) {
        context.step(`${name} with ${mb} MB`);
        rows.push(await measureRow(context, name, mb, setups, (failure) => text.push(failure)));
      }
    }
    return { title, text, tables: [tableOf(rows, setups, 'p50_ms'), tableOf(rows, setups, 'cpu_ms')] };
  },
};

/** A failure is only reported, so that it does not discard the other results of a long run. */
async function measureRow(
  context: Context,
  name: string,
  mb: number,
  setups: readonly Setup[],
  onFailure: (text: string) => void,
): Promise<Row> {
  const costs: Row['costs'] = [];
  let program: LivedInProgram | undefined;
  for (const setup of setups) {
    try {
      program ??= await loadLivedIn(name, mb);
      costs.push(await measureSetup(context, program, setup));
    } catch (error) {
      onFailure(`**Failed:** ${name} with ${mb} MB, ${setup.name}: ${describeFailure(error)}`);
      costs.push(undefined);
    }
  }
  return { program: program?.name ?? name, mb, costs };
}

function tableOf(rows: readonly Row[], setups: readonly Setup[], field: keyof Cost): Table {
  return {
    name: field,
    headings: [
      'program',
      'MB',
      ...ACTIONS.flatMap((action) => setups.map(({ name }) => `${action}, ${name}`)),
    ],
    rows: rows.map(({ program, mb, costs }) => [
      program,
      figure(mb),
      ...ACTIONS.flatMap((action) => costs.map((cost) => (cost ? figure(cost[action][field]) : 'failed'))),
    ]),
  };
}

async function measureSetup(context: Context, program: LivedInProgram, { script }: Setup): Promise<Costs> {
  // PostgreSQL may run as another user, who must be able to enter the run's private directory.
  await chmod(context.directory, 0o711);
  const directory = await mkdtemp(join(context.directory, 'machines-'));
  const machineDir = (i: number): string => join(directory, `machine-${i}`);
  try {
    for (let i = 0; i < NODES; i++) {
      await mkdir(join(machineDir(i), DATA), { recursive: true });
      await program.install?.(machineDir(i), 0, i === 0);
    }
    // The writeback of the copied data would otherwise delay the flushes that are measured.
    execFileSync('find', [directory, '-type', 'f', '-size', '+1M', '-exec', 'sync', '{}', '+']);
    if (script !== undefined) return await measureReplicated(context, program, script, machineDir);
    return await runStandalone(program, machineDir(0), (url) =>
      measureRequests(context, program, url, context.scale.warm_up_ms),
    );
  } finally {
    // A program outlives its killed node briefly, and may still create files.
    await rm(directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

async function measureReplicated(
  context: Context,
  program: LivedInProgram,
  script: string,
  machineDir: (i: number) => string,
): Promise<Costs> {
  const ports = await freePorts(2 * NODES);
  const runs = (i: number): string[] => [
    ...['--run', joinWords(commandIn(program, machineDir(i), ports[NODES + i] ?? 0))],
    ...['--keep', join(machineDir(i), DATA)],
    ...(program.ignored ?? []).flatMap((path) => ['--keep-ignore', path]),
    ...['--front', `${LOOPBACK}:${ports[i]}=${ports[NODES + i]}`, '--front-mode', program.front_mode],
    ...['--leader-timeout-ms', String(LEADER_TIMEOUT_MS)],
  ];
  const cluster = await context.freshCluster(NODES, { runs, script });
  try {
    const url = `http://${LOOPBACK}:${ports[await settledPrimary(cluster)]}`;
    await retry(`${program.name} to respond`, async () => program.begin?.(url), START_TIMEOUT_MS);
    // Besides the JIT compiler, this waits for the copy of the database that follows the first snapshot.
    return await measureRequests(context, program, url, context.scale.compile_ms);
  } finally {
    // A shutdown takes a final snapshot, which is worth the wait only if the nodes must write their profiles.
    await cluster.remove(context.profile_dir === undefined ? 'SIGKILL' : 'SIGTERM');
  }
}

/** Waits until all replicas have written their files and the leader is the primary, and returns its index. */
function settledPrimary({ nodes }: BenchCluster): Promise<number> {
  const poll = async (): Promise<number | undefined> => {
    const all = await Promise.all(nodes.map((node) => node.status()));
    const primary = all.findIndex(
      (status) => status?.role === 'leader' && status.kept?.runs_on === status.address,
    );
    return primary >= 0 && all.every((status) => status?.ready === true) ? primary : undefined;
  };
  return until('ready nodes whose leader is the primary', START_TIMEOUT_MS, poll, STATUS_POLL_MS);
}

async function measureRequests(
  context: Context,
  program: LivedInProgram,
  url: string,
  warm_up_ms: number,
): Promise<Costs> {
  const { measure_ms } = context.scale;
  const connection = await program.connect?.(url);
  let requests = 0;
  const write = async (): Promise<unknown> => {
    const text = `text-0-${requests++}-end`;
    return connection ? connection.write([[text, valueOf(text)]]) : program.write?.(url, text, undefined);
  };
  const read = async (): Promise<unknown> => {
    requests++;
    const n = 1 + (requests % READABLE_ROWS);
    return connection ? connection.readOld?.(n) : program.readOld?.(url, n);
  };
  try {
    await repeat(write, warm_up_ms);
    context.onLoad();
    return { write: await repeat(write, measure_ms), read: await repeat(read, measure_ms / 2) };
  } finally {
    connection?.close();
  }
}

async function repeat(request: () => Promise<unknown>, for_ms: number): Promise<Cost> {
  const used_ms = (): number => descendantsCpu_us(process.pid) / 1000;
  const before_ms = used_ms();
  const until_ms = performance.now() + for_ms;
  const times_ms: number[] = [];
  while (times_ms.length < MIN_REQUESTS || performance.now() < until_ms) {
    const sent_ms = performance.now();
    await request();
    times_ms.push(performance.now() - sent_ms);
  }
  return { p50_ms: quantile(times_ms, 0.5), cpu_ms: (used_ms() - before_ms) / times_ms.length };
}
