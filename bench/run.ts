import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { sharedNow_ms } from '../tools/load/load.js';
import { BenchCluster } from './cluster.js';
import type { Context, Measure } from './context.js';
import { EchoProcess } from './echo-process.js';
import { baselineOfOneRequest_us, measureBaseline, middleBaseline, type Baseline } from './baseline.js';
import { Generator } from './generator.js';
import { commit, machineSummary, machineTable } from './machine.js';
import { bulk } from './measures/bulk.js';
import { catchUp } from './measures/catch-up.js';
import { core } from './measures/core.js';
import { failover } from './measures/failover.js';
import { firstWrite } from './measures/first-write.js';
import { freedSpace, leaderMemory, pausedDownloads } from './measures/footprint.js';
import { IDLE_MEASURES } from './measures/idle.js';
import { interfaces } from './measures/interfaces.js';
import { audits } from './measures/audits.js';
import { backupMemory } from './measures/backup-memory.js';
import { backup } from './measures/backup.js';
import { keptDirectory } from './measures/kept-directory.js';
import { keptLarge } from './measures/kept-large.js';
import { kept, keptHttp } from './measures/kept.js';
import { largeDirectory } from './measures/large-directory.js';
import { largeState } from './measures/large-state.js';
import { networks } from './measures/networks.js';
import { overload } from './measures/overload.js';
import { checkouts, proxyModes } from './measures/paired.js';
import { peers } from './measures/peers.js';
import { POSTGRES_MEASURES } from './measures/postgres.js';
import { programs } from './measures/programs.js';
import { sqliteApp } from './measures/sqlite-app.js';
import { witness } from './measures/witness.js';
import { PEER_NAMES, type PeerName } from './peer/peers.js';
import { profileSection } from './profile.js';
import type { Progress } from './progress.js';
import { withTables } from './publish.js';
import { tableText, writeReport, type Section } from './report.js';
import type { Scale } from './scale.js';
import { figure } from './stats.js';

const MEASURES: readonly Measure[] = [
  peers,
  interfaces,
  firstWrite,
  failover,
  catchUp,
  overload,
  sqliteApp,
  kept,
  keptHttp,
  proxyModes,
  checkouts,
  ...IDLE_MEASURES,
  freedSpace,
  pausedDownloads,
  leaderMemory,
  programs,
  networks,
  ...POSTGRES_MEASURES,
  keptLarge,
  backup,
  backupMemory,
  witness,
  keptDirectory,
  bulk,
  largeDirectory,
  largeState,
  audits,
  core,
];

export interface BenchOptions {
  readonly scale: Scale;
  /** Names of the measurements to run. Empty selects all. */
  readonly only: readonly string[];
  /** Other systems to compare with. */
  readonly peers: readonly PeerName[];
  /** The `paxosd.js` of another checkout to compare with. */
  readonly against?: string;
  /** Directory for temporary cluster data. */
  readonly data_dir: string;
  /** Directory for results.md. */
  readonly out_dir: string;
  /** The page whose marked tables are replaced. */
  readonly page?: string | undefined;
  /** Whether nodes run with the CPU profiler. */
  readonly profile: boolean;
  /** The command line, for the report. */
  readonly command: string;
  readonly startProgress: (steps: number) => Progress;
}

/** An invalid `--only` selection. */
export class UnknownMeasure extends Error {
  override readonly name = 'RangeError';
}

export function measureNames(): string[] {
  return MEASURES.map(({ name }) => name);
}

/** Runs the measurements and writes the report. Resolves with the path of results.md. */
export async function runBench(options: BenchOptions): Promise<string> {
  const { scale } = options;
  requireKnown(options);
  await mkdir(options.data_dir, { recursive: true });
  const directory = await mkdtemp(join(resolve(options.data_dir), 'run-'));
  const removeAtOnce = (): void => rmSync(directory, { recursive: true, force: true });
  process.once('exit', removeAtOnce);
  const measures = MEASURES.filter(({ name }) => options.only.length === 0 || options.only.includes(name));
  const steps = measures.reduce((sum, measure) => sum + measure.steps(scale), 0);
  const progress = options.startProgress(steps + scale.rounds);
  const shared = await open(options, directory, progress);
  try {
    const sections: Section[] = [];
    const report = (): Promise<string> =>
      writeReport(options.out_dir, headText(options, shared.context.baseline, directory), sections);
    for (const measure of measures) {
      const section = await measure.run(shared.context);
      sections.push(section);
      // A later measurement may fail after an hour.
      await report();
      if (options.page !== undefined) publish(options.page, measure, section, options);
    }
    await shared.close();
    if (shared.context.profile_dir !== undefined) {
      sections.push(await profileSection(shared.context.profile_dir, shared.loaded_ms()));
    }
    return await report();
  } finally {
    await shared.close();
    progress.end();
    await rm(directory, { recursive: true, force: true });
    process.off('exit', removeAtOnce);
  }
}

function requireKnown(options: BenchOptions): void {
  const { only, against } = options;
  if (only.includes('peers') && options.peers.length === 0 && against === undefined) {
    throw new UnknownMeasure(
      `--only peers: requires --peer with some of ${PEER_NAMES.join(', ')}, separated by commas, or --against`,
    );
  }
  const names = measureNames();
  const unknown = only.find((name) => !names.includes(name));
  if (unknown === undefined) return;
  throw new UnknownMeasure(`--only: unknown measurement "${unknown}"; valid names are ${names.join(', ')}`);
}

function publish(page: string, { name }: Measure, section: Section, { command }: BenchOptions): void {
  const source = `Measured at commit ${commit()}, on ${machineSummary()}, by \`${command}\`.`;
  writeFileSync(page, withTables(readFileSync(page, 'utf8'), name, section, source));
}

interface Shared {
  readonly context: Context;
  /** The start of the first measured load on the system's monotonic clock, if there was one. */
  readonly loaded_ms: () => number | undefined;
  /** Stops all shared processes. Idempotent. */
  close(): Promise<void>;
}

async function open(options: BenchOptions, directory: string, progress: Progress): Promise<Shared> {
  const { scale } = options;
  const step = (text: string): void => progress.step(text);
  const profile_dir = options.profile ? join(options.out_dir, 'profiles') : undefined;
  if (profile_dir !== undefined) {
    await rm(profile_dir, { recursive: true, force: true });
    await mkdir(profile_dir, { recursive: true });
  }
  const echo = await EchoProcess.start();
  const generator = new Generator();
  const freshCluster: Context['freshCluster'] = (count = 3, more = {}) =>
    BenchCluster.start({ nodes: count, ...more, directory, profile_dir });
  const close = async (): Promise<void> => {
    await generator.end();
    if (echo.running) await echo.end();
  };
  const baseline = await baselineInRounds(directory, echo, scale, step).catch(async (error: unknown) => {
    await close();
    throw error;
  });
  let loaded_ms: number | undefined;
  const context: Context = {
    scale,
    directory,
    profile_dir,
    against: options.against,
    peers: options.peers,
    baseline,
    generator,
    step,
    onLoad: () => (loaded_ms ??= sharedNow_ms()),
    freshCluster,
  };
  return { context, loaded_ms: () => loaded_ms, close };
}

async function baselineInRounds(
  directory: string,
  echo: EchoProcess,
  scale: Scale,
  step: (text: string) => void,
): Promise<Baseline> {
  const rounds: Baseline[] = [];
  for (let round = 1; round <= scale.rounds; round++) {
    step(`the machine's baseline, round ${round}`);
    rounds.push(await measureBaseline(directory, echo.ports, scale.baseline));
  }
  return middleBaseline(rounds);
}

function headText({ scale, command }: BenchOptions, baseline: Baseline, directory: string): string {
  const rounds = `${scale.rounds} ${scale.rounds === 1 ? 'round' : 'rounds'} of ${scale.measure_ms / 1000} s after ${scale.warm_up_ms / 1000} s of warm-up`;
  const row = (what: string, { p50_us, p99_us }: { p50_us: number; p99_us: number }): string[] => [
    what,
    figure(p50_us),
    figure(p99_us),
  ];
  const table = {
    headings: ['the baseline', 'p50 µs', 'p99 µs'],
    rows: [
      row('512 bytes written and fdatasync, into a preallocated file', baseline.fdatasync),
      row('UDP round trip between two processes', baseline.udp),
      row('TCP round trip between two processes', baseline.tcp),
      ['one request: fdatasync + UDP + 2 × TCP', figure(baselineOfOneRequest_us(baseline)), ''],
    ],
  };
  return [
    '# Benchmark results',
    `Measured ${new Date().toISOString().slice(0, 16)}Z by \`${command}\`: ${rounds}. Method: bench/README.md. ` +
      'Compare figures only within one run.',
    tableText(machineTable(directory)),
    tableText(table),
    `Sequential write: ${figure(baseline.write_bytes_per_s / 1e6)} MB/s.`,
  ].join('\n\n');
}
