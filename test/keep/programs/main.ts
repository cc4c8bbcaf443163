import { Command } from 'commander';
import { Cluster } from '../../support/cluster.js';
import { eventually } from '../../support/process.js';
import { describeFailure, Load } from './load.js';
import { machinesOf, primaryOf, type Machine } from './machines.js';
import { loadProgram, type TriedProgram } from './program.js';
import { verify } from './verify.js';

/** The time for a program to start, and to respond again after a kill. */
const START_MS = 120_000;

/** Acknowledged writes between two kills. */
const WRITES_BETWEEN = 10;

/** The clients write slowly while a node restarts, which would otherwise take most of the run. */
const RESTART_PAUSE_MS = 500;

/** Small, so that the run includes snapshots and their transfer. */
const SNAPSHOT_LOG_BYTES = 1024 * 1024;

/** The number of the level `warn` in a log line. */
const WARN_LEVEL = 40;

interface Options {
  readonly kills: number;
  readonly seconds: number;
  readonly clients: number;
  readonly leaderTimeoutMs: number;
  readonly frontMode: string;
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

/** Kills and restarts the primary repeatedly. Returns the duration of each outage in milliseconds. */
async function killAll(machines: readonly Machine[], load: Load, options: Options): Promise<number[]> {
  const outages: number[] = [];
  const writes = (count: number): Promise<true> => {
    const wanted = load.acknowledged.size + count;
    const look = (): true | undefined => (load.acknowledged.size >= wanted ? true : undefined);
    return eventually('acknowledged writes', look, { timeout_ms: START_MS, seen: () => load.last_failure });
  };
  const until_ms = performance.now() + options.seconds * 1000;
  await writes(WRITES_BETWEEN);
  while (outages.length < options.kills && performance.now() < until_ms) {
    const primary = await primaryOf(machines, START_MS);
    await primary.node.kill();
    const killed_ms = performance.now();
    // Each client may still receive one response of the killed primary.
    await writes(options.clients + 1);
    outages.push(performance.now() - killed_ms);
    load.pause_ms = RESTART_PAUSE_MS;
    await primary.start();
    load.pause_ms = 0;
    await writes(WRITES_BETWEEN);
  }
  return outages;
}

async function begin(program: TriedProgram, url: string): Promise<unknown> {
  let failure: unknown;
  const attempt = async (): Promise<{ value: unknown } | undefined> => {
    try {
      return { value: await program.begin?.(url) };
    } catch (error) {
      failure = describeFailure(error);
      return undefined;
    }
  };
  const options = { timeout_ms: START_MS, seen: () => failure };
  return (await eventually('the program to respond', attempt, options)).value;
}

/** Counts the warnings and errors of all nodes by log code. */
function warningsOf(cluster: Cluster): Map<string, number> {
  const counts = new Map<string, number>();
  for (const { level, code } of cluster.nodes.flatMap(({ lives }) => lives.flatMap((life) => life.log())))
    if (Number(level) >= WARN_LEVEL) counts.set(code, (counts.get(code) ?? 0) + 1);
  return counts;
}

async function tryProgram(program: TriedProgram, cluster: Cluster, options: Options): Promise<boolean> {
  const machines = await machinesOf(cluster, program);
  await Promise.all(machines.map((machine) => machine.start()));
  const urls = machines.map(({ url }) => url);
  const begun = await begin(program, urls[0] ?? '');
  const load = new Load(program, urls, begun, options.clients);
  const outages = await killAll(machines, load, options).finally(() => load.stop());
  const { faults, files } = await verify({ program, cluster, machines, begun, load });
  const warnings = warningsOf(cluster);
  if (warnings.has('app-damaged')) faults.push('a replica was damaged, although no disk was');
  const sorted = outages.toSorted((a, b) => a - b).map((ms) => (ms / 1000).toFixed(1));
  print(
    `${program.name}: ${outages.length} kills, ${load.acknowledged.size} acknowledged writes, ` +
      `${load.failed} unacknowledged, ${files} paths, ${faults.length} faults. ` +
      `Outage after a kill: median ${sorted[sorted.length >> 1] ?? 0} s, longest ${sorted.at(-1) ?? 0} s`,
  );
  print(`Warnings: ${[...warnings].map(([code, count]) => `${code} (${count})`).join(', ') || 'none'}`);
  for (const fault of faults.slice(0, 10)) print(fault);
  return faults.length === 0;
}

async function main(path: string, options: Options): Promise<void> {
  const program = await loadProgram(path);
  const flags = [
    ...['--leader-timeout-ms', String(options.leaderTimeoutMs)],
    ...['--snapshot-log-bytes', String(SNAPSHOT_LOG_BYTES)],
    ...['--front-mode', options.frontMode],
  ];
  const cluster = await Cluster.create({ nodes: 3, flags });
  const release = (): void => {
    for (const node of cluster.running) node.process.signal('SIGKILL');
  };
  process.once('exit', release);
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(1));
  let has_passed = false;
  try {
    has_passed = await tryProgram(program, cluster, options);
  } finally {
    if (!has_passed) print(`${cluster.output}\nThe files of the machines are in ${cluster.folder}`);
    await cluster.release({ keeping_files: !has_passed });
  }
  process.exitCode = has_passed ? 0 : 1;
}

await new Command('try:keep')
  .description('Replicate a program, kill its primary repeatedly under load, and verify all rows and files.')
  .argument('[module]', 'module that describes the program, or a name in test/keep/programs/known', 'notes')
  .option('--kills <count>', 'number of kills', Number, 20)
  .option('--seconds <count>', 'time after which no more kills happen', Number, 120)
  .option('--clients <count>', 'number of concurrent writers', Number, 4)
  .option('--leader-timeout-ms <ms>', 'leader timeout of the nodes', Number, 500)
  .option('--front-mode <mode>', 'mode of the proxy', 'tcp')
  .action(main)
  .parseAsync();
