import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Command, InvalidArgumentError, Option } from 'commander';
import { SEGMENT_BYTES } from '../../../src/journal/segment.js';
import { Cluster } from '../../support/cluster.js';
import { eventually } from '../../support/process.js';
import { servingMachine } from '../../support/program-machine.js';
import { LIVED_IN_NAMES, loadLivedIn } from './lived-in/data-sets.js';
import { Load, retry } from './load.js';
import { machinesOf } from './machines.js';
import { loadProgram, type TriedProgram } from './program.js';
import { verify, verifyRows, type Run } from './verify.js';

/** The time for a program to start, and the longest time without an acknowledged write. */
const START_MS = 120_000;

/** Acknowledged writes between two kills, without `--writes`. */
const WRITES_BETWEEN = 10;

/** Without `--writes`, the clients write slowly while a node restarts, which would otherwise take most of the run. */
const RESTART_PAUSE_MS = 500;

/** Small, so that a short run includes snapshots and their transfer. */
const SNAPSHOT_LOG_BYTES = 1024 * 1024;

/** With `--mb`, the default of the nodes. */
const LIVED_IN_SNAPSHOT_LOG_BYTES = 64 * 1024 * 1024;

/** The additional time for the first start, which copies the data to all nodes. */
const ADOPTION_MS_PER_MB = 2_000;

/** The number of the level `warn` in a log line. */
const WARN_LEVEL = 40;

/** Occupies a core, and exits when its parent has exited. */
const BURNER = ['sh', '-c', 'while kill -0 "$PPID"; do :; done'];

interface Options {
  readonly kills: number;
  readonly seconds: number;
  readonly clients: number;
  readonly writes?: number;
  readonly batch: number;
  readonly burners: number;
  readonly mb?: number;
  readonly paxosd?: string;
  readonly log?: string;
  readonly leaderTimeoutMs?: number;
  readonly snapshotLogBytes: number;
  readonly frontMode?: string;
}

interface Kills {
  /** The time from each kill to the next acknowledged write. */
  readonly outages_ms: number[];
  /** The writes and the duration of the periods in which all nodes ran. */
  readonly measured: { writes: number; duration_ms: number };
  /** The writes that the last failover lost. */
  lost: string[];
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

/** Resolves once a request that was sent after this call has been acknowledged. */
async function nextWrite(load: Load): Promise<void> {
  const now_ms = performance.now();
  const poll = (): true | undefined => load.last_acknowledged_sent_ms > now_ms || undefined;
  await eventually('an acknowledged write', poll, { timeout_ms: START_MS, seen: () => load.last_failure });
}

/** Kills and restarts the primary repeatedly. After a loss, the killed node stays down, which preserves its files. */
async function killAll(run: Run, options: Options): Promise<Kills> {
  const { machines, load } = run;
  const kills: Kills = { outages_ms: [], measured: { writes: 0, duration_ms: 0 }, lost: [] };
  const measureWrites = async (): Promise<void> => {
    const [before, start_ms] = [load.acknowledged.size, performance.now()];
    while (load.acknowledged.size < before + (options.writes ?? WRITES_BETWEEN)) await nextWrite(load);
    kills.measured.writes += load.acknowledged.size - before;
    kills.measured.duration_ms += performance.now() - start_ms;
  };
  const until_ms = performance.now() + options.seconds * 1000;
  await nextWrite(load);
  await measureWrites();
  while (kills.outages_ms.length < options.kills && performance.now() < until_ms) {
    const primary = await servingMachine(machines, START_MS);
    const killed_ms = performance.now();
    await primary.node.kill();
    await nextWrite(load);
    kills.outages_ms.push(performance.now() - killed_ms);
    kills.lost = await verifyRows(run, (await servingMachine(machines, START_MS)).url);
    if (kills.lost.length > 0) break;
    if (options.writes === undefined) load.pause_ms = RESTART_PAUSE_MS;
    await primary.start();
    load.pause_ms = 0;
    await measureWrites();
  }
  return kills;
}

/** Counts the lines of all nodes from this level, by log code. */
function countLogCodes(cluster: Cluster, min_level = 0): Map<string, number> {
  const counts = new Map<string, number>();
  for (const { level, code } of cluster.nodes.flatMap(({ incarnations: lives }) =>
    lives.flatMap((incarnation) => incarnation.log()),
  )) {
    if (Number(level) >= min_level) counts.set(code, (counts.get(code) ?? 0) + 1);
  }
  return counts;
}

function faultsInLogs(cluster: Cluster, kills: number): string[] {
  const counts = countLogCodes(cluster);
  const faults = counts.has('app-damaged') ? ['a replica was damaged, although no disk was'] : [];
  const unplanned = (counts.get('keep-starts') ?? 0) - 1 - kills;
  if (unplanned > 0) faults.push(`restarts or failovers of the program without a kill: ${unplanned}`);
  return faults;
}

/** Formats the median and the maximum. */
function describeTimes(times_ms: readonly number[], unit: 's' | 'ms'): string {
  const sorted = times_ms.toSorted((a, b) => a - b);
  const format = (ms = 0): string => `${unit === 's' ? (ms / 1000).toFixed(1) : ms.toFixed(0)} ${unit}`;
  return `median ${format(sorted[sorted.length >> 1])}, longest ${format(sorted.at(-1))}`;
}

async function tryProgram(program: TriedProgram, cluster: Cluster, options: Options): Promise<boolean> {
  const machines = await machinesOf(cluster, program);
  for (let i = 0; i < options.burners; i++) cluster.run('CPU burner', BURNER);
  await Promise.all(machines.map((machine) => machine.start()));
  const urls = machines.map(({ url }) => url);
  const start_ms = START_MS + (options.mb ?? 0) * ADOPTION_MS_PER_MB;
  const context = await retry('the program to respond', async () => program.begin?.(urls[0] ?? ''), start_ms);
  const load = new Load(program, urls, context, options);
  const run = { program, cluster, machines, context, load };
  const { outages_ms, measured, lost } = await killAll(run, options).finally(() => load.stop());
  const verified = lost.length > 0 ? undefined : await verify(run);
  const faults = [...faultsInLogs(cluster, outages_ms.length), ...(verified?.faults ?? lost)];
  const rate = (1000 * measured.writes) / measured.duration_ms;
  const warnings = [...countLogCodes(cluster, WARN_LEVEL)].map(([code, count]) => `${code} (${count})`);
  print(
    `${program.name}: ${outages_ms.length} kills, ${load.acknowledged.size} acknowledged writes, ` +
      `${load.failed} failed requests, ${verified ? `${verified.files} paths, ` : ''}${faults.length} faults`,
  );
  print(`Writes per second while all nodes ran: ${rate.toFixed(rate < 10 ? 1 : 0)}`);
  print(`Latency of a request: ${describeTimes(load.latencies_ms, 'ms')}`);
  print(`Outage after a kill: ${describeTimes(outages_ms, 's')}`);
  const errors = load.background_failures;
  if (errors.length > 0) print(`Errors of the background load: ${errors.length}, last: ${errors.at(-1)}`);
  print(`Warnings: ${warnings.join(', ') || 'none'}`);
  for (const fault of faults.slice(0, 10)) print(fault);
  return faults.length === 0;
}

async function main(path: string, options: Options): Promise<void> {
  const lived_in = options.mb === undefined ? undefined : await loadLivedIn(path, options.mb);
  const program = lived_in ?? (await loadProgram(path));
  if (options.batch > 1 && program.connect === undefined) {
    throw new Error(`--batch needs "connect" in the module of ${program.name}`);
  }
  const flags = [
    ...(options.leaderTimeoutMs === undefined
      ? []
      : ['--leader-timeout-ms', String(options.leaderTimeoutMs)]),
    ...['--snapshot-log-bytes', String(options.snapshotLogBytes)],
    ...['--front-mode', options.frontMode ?? lived_in?.front_mode ?? 'tcp'],
  ];
  const cluster = await Cluster.create({
    nodes: 3,
    flags,
    default_times: true,
    segment_bytes: lived_in && SEGMENT_BYTES,
  });
  if (options.paxosd !== undefined) for (const node of cluster.nodes) node.script = resolve(options.paxosd);
  let has_passed = false;
  process.once('exit', () => {
    for (const node of cluster.running) node.process.signal('SIGKILL');
    if (options.log !== undefined) writeFileSync(options.log, cluster.output);
    if (has_passed) return;
    writeFileSync(join(cluster.directory, 'nodes.log'), cluster.output);
    print(`The files of the machines and nodes.log are in ${cluster.directory}`);
  });
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(1));
  try {
    has_passed = await tryProgram(program, cluster, options);
  } finally {
    await cluster.release({ keeping_files: !has_passed });
  }
  process.exitCode = has_passed ? 0 : 1;
}

function integerFrom(min: number): (text: string) => number {
  return (text) => {
    if (/^\d+$/.test(text) && Number(text) >= min) return Number(text);
    throw new InvalidArgumentError(`Expected an integer of at least ${min}.`);
  };
}

await new Command('try:keep')
  .description('Replicate a program, kill its primary repeatedly under load, and verify all rows and files.')
  .argument('[module]', 'module that describes the program, or a name in test/keep/programs/known', 'notes')
  .option('--kills <count>', 'number of kills', integerFrom(0), 20)
  .option('--seconds <count>', 'time after which no more kills happen', integerFrom(0), 120)
  .option('--clients <count>', 'number of concurrent writers', integerFrom(1), 4)
  .option(
    '--writes <count>',
    'acknowledged writes before each kill, with clients that never pause',
    integerFrom(1),
  )
  .option('--batch <count>', 'writes per request, for a module with "connect"', integerFrom(1), 1)
  .option('--burners <count>', 'number of processes that each occupy a core', integerFrom(0), 0)
  .addOption(
    new Option('--mb <size>', `start with default settings and this much data: ${LIVED_IN_NAMES.join(', ')}`)
      .argParser(integerFrom(1))
      .implies({ snapshotLogBytes: LIVED_IN_SNAPSHOT_LOG_BYTES }),
  )
  .option('--paxosd <script>', 'dist/src/cli/paxosd.js of another build to run')
  .option('--log <file>', 'file for the output of the nodes, even if the run passes')
  .option('--leader-timeout-ms <ms>', 'leader timeout of the nodes (default: that of paxosd)', integerFrom(1))
  .option(
    '--snapshot-log-bytes <n>',
    'log growth that triggers a snapshot',
    integerFrom(1),
    SNAPSHOT_LOG_BYTES,
  )
  .option('--front-mode <mode>', 'mode of the proxy (default: tcp, or http for a web application with --mb)')
  .action(main)
  .parseAsync();
