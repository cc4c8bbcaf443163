/** `npm run bench`: benchmarks a local cluster of real nodes, and writes results.md. */
import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Command, InvalidArgumentError, Option } from 'commander';
import { GROUP_NAMES, type GroupName } from './interfaces/groups.js';
import { paxosdIn, PROJECT } from './paths.js';
import { isPeerName, PEER_NAMES, type PeerName } from './peer/peers.js';
import { startProgress } from './progress.js';
import { PERFORMANCE_PAGE, selectionFor } from './publish.js';
import { measureNames, runBench } from './run.js';
import { FULL, QUICK, USUAL } from './scale.js';

interface Flags {
  readonly only: readonly string[];
  readonly quick?: true;
  readonly full?: true;
  readonly rounds?: number;
  readonly gb?: readonly number[];
  readonly mb?: readonly number[];
  readonly program?: readonly string[];
  readonly interface?: readonly GroupName[];
  readonly against?: string;
  readonly peer: readonly PeerName[];
  readonly profile?: true;
  readonly publish?: true;
  readonly dataDir: string;
  readonly out: string;
}

const EXAMPLES = `
Measurements: ${measureNames().join(', ')}.

Examples:
  npm run bench                                                    everything
  npm run bench -- --only peers --peer etcd,nats,zookeeper         writes and reads, compared with other systems
  npm run bench -- --quick                                         everything, a few seconds each
  npm run bench -- --quick --only kept --profile                   with a CPU profile`;

/** Parses `--peer` and merges it with earlier occurrences, without duplicates. */
function peersOf(text: string, earlier: readonly PeerName[]): PeerName[] {
  const named = text.split(',').map((name) => {
    if (isPeerName(name)) return name;
    throw new InvalidArgumentError(`Unknown peer "${name}"; valid peers are ${PEER_NAMES.join(', ')}.`);
  });
  return [...new Set([...earlier, ...named])];
}

function roundsOf(text: string): number {
  if (/^[1-9]\d*$/.test(text)) return Number(text);
  throw new InvalidArgumentError('Expected a positive integer.');
}

function sizesOf(text: string): number[] {
  const sizes = text.split(',').map(Number);
  if (sizes.every((size) => size > 0 && Number.isFinite(size))) return sizes;
  throw new InvalidArgumentError('Expected positive numbers, separated by commas.');
}

/** Returns a parser for a list of these names. */
function namesOf<Name extends string>(kind: string, valid: readonly Name[]): (text: string) => Name[] {
  return (text) =>
    text.split(',').map((word) => {
      const name = valid.find((one) => one === word);
      if (name !== undefined) return name;
      throw new InvalidArgumentError(`Valid ${kind} are ${valid.join(', ')}.`);
    });
}

function scriptOf(checkout: string): string {
  const script = paxosdIn(resolve(checkout));
  if (existsSync(script)) return script;
  throw new InvalidArgumentError(`${script} does not exist. Run "npm ci" in that checkout.`);
}

const program = new Command('bench')
  .description('Benchmark a local cluster of real nodes, and write results.md.')
  .option('--only <names>', 'measurements, separated by commas', (text) => text.split(','), [])
  .addOption(new Option('--quick', 'a few seconds per measurement').conflicts('full'))
  .option('--full', 'more and longer rounds, 50 failovers')
  .option('--rounds <number>', 'rounds per measurement, overriding --quick and --full', roundsOf)
  .option('--gb <sizes>', 'sizes for large-directory, separated by commas', sizesOf)
  .option('--mb <sizes>', 'sizes for programs, large-state and audits, separated by commas', sizesOf)
  .option(
    '--program <names>',
    'lived-in programs to measure, separated by commas',
    namesOf('programs', FULL.programs.names),
  )
  .option(
    '--interface <names>',
    `groups of interfaces to measure, separated by commas: ${GROUP_NAMES.join(', ')}`,
    namesOf('groups', GROUP_NAMES),
  )
  .option('--against <dir>', 'another built checkout to compare with', scriptOf)
  .option(
    '--peer <names>',
    `other systems to compare with, separated by commas: ${PEER_NAMES.join(', ')}`,
    peersOf,
    [],
  )
  .option('--profile', 'profile the nodes and report the hottest functions')
  .addOption(
    new Option('--publish', 'measure and rewrite the tables of docs/design/performance.md').conflicts([
      'against',
      'quick',
      'profile',
    ]),
  )
  .option('--data-dir <dir>', 'directory for temporary cluster data', join(PROJECT, 'data', 'bench-run'))
  .option('--out <dir>', 'directory for results.md', join(PROJECT, 'data', 'bench'))
  .addHelpText('after', EXAMPLES);

/** A shell reports a process killed by a signal as this number plus the signal's. */
const SIGNALLED = 128;

// Exit handlers kill the child processes and delete their data.
for (const [signal, number] of [
  ['SIGINT', 2],
  ['SIGTERM', 15],
] as const) {
  process.once(signal, () => process.exit(SIGNALLED + number));
}

const flags = program.parse().opts<Flags>();

const scale = flags.quick ? QUICK : flags.full ? FULL : USUAL;
const directory = { ...scale.directory, large_gb: flags.gb ?? scale.directory.large_gb };
const programs = { names: flags.program ?? scale.programs.names, mb: flags.mb ?? scale.programs.mb };
// The performance page also has the large size.
const state_mb = flags.mb ?? (flags.publish ? FULL : scale).state_mb;
const rounds = flags.rounds === undefined ? {} : { rounds: flags.rounds, paired_rounds: flags.rounds };
const selected = { only: flags.only, peers: flags.peer };
const selection = flags.publish ? selectionFor(readFileSync(PERFORMANCE_PAGE, 'utf8'), selected) : selected;

try {
  const path = await runBench({
    scale: {
      ...scale,
      directory,
      programs,
      state_mb,
      interfaces: flags.interface ?? scale.interfaces,
      ...rounds,
    },
    ...selection,
    against: flags.against,
    profile: flags.profile === true,
    page: flags.publish === true ? PERFORMANCE_PAGE : undefined,
    data_dir: flags.dataDir,
    out_dir: flags.out,
    command: ['npm run bench --', ...process.argv.slice(2)].join(' '),
    startProgress,
  });
  process.stdout.write(`${path}\n`);
} catch (error) {
  process.stderr.write(`bench: ${error instanceof Error ? error.message : String(error)}\n`);
  process.exitCode = 1;
}
