/**
 * `npm run seeded -- TEST [OPTIONS]` runs a seeded test, and without arguments lists them. This file selects the
 * seeds and reports the result. Each test has its own faults, oracle and further options (test/testing.md).
 */
import { Command, InvalidArgumentError, Option } from 'commander';
import { commit } from '../system/simulator/commit.js';
import { SeedRun, type SeededTest, type SeedRange } from './seeded-test.js';

interface Entry {
  readonly summary: string;
  /** Only the selected test is loaded, because each imports much of `src`. */
  readonly load: () => Promise<{ readonly test: SeededTest<object> }>;
}

const TESTS: Readonly<Record<string, Entry>> = {
  simulator: {
    summary: 'Run the real core in a simulated cluster under faults.',
    load: () => import('../system/simulator/seeded.js'),
  },
  replication: {
    summary: 'Run a model of replicated programs and their nodes under faults.',
    load: () => import('../keep/model/seeded.js'),
  },
  capture: {
    summary: 'Check the store at every response while a program changes its files.',
    load: () => import('../keep/capture/seeded.js'),
  },
  backup: {
    summary: 'Run the continuous backup on a simulated store, and restore after every step.',
    load: () => import('../backup/model/seeded.js'),
  },
  operations: {
    summary: 'Run random operating procedures on real nodes.',
    load: () => import('../system/operations/seeded.js'),
  },
  operator: {
    summary: 'Check that a careless operator cannot damage the replicated files.',
    load: () => import('../keep/operator/seeded.js'),
  },
  fuzz: {
    summary: 'Run every parser of external input on mutated data.',
    load: () => import('../system/fuzz/seeded.js'),
  },
  soak: {
    summary: 'Run a real cluster with an application under faults and load.',
    load: () => import('../system/soak/seeded.js'),
  },
  'soak-app': {
    summary: 'Run a slow application under overload, faults and upgrades.',
    load: () => import('../system/soak/app/seeded.js'),
  },
  'soak-keep': {
    summary: 'Run a replicated program under faults and full write load.',
    load: () => import('../system/soak/keep/seeded.js'),
  },
  steady: {
    summary: 'Check that memory, descriptors and disk use level off under a load without faults.',
    load: () => import('../system/soak/steady/seeded.js'),
  },
};

interface CommonOptions {
  readonly seed?: number;
  readonly seeds?: SeedRange | number;
  readonly first?: number;
  readonly singleSeeds?: true;
  readonly bail?: true;
  readonly trace?: true | string;
  readonly verbose?: true;
}

function parseSeed(text: string): number {
  if (!/^\d{1,15}$/.test(text)) throw new InvalidArgumentError('Expected a non-negative integer.');
  return Number(text);
}

function parseSeeds(text: string): SeedRange | number {
  if (/^[1-9]\d{0,14}$/.test(text)) return Number(text);
  const [, first, last] = (/^(\d{1,15})-(\d{1,15})$/.exec(text) ?? []).map(Number);
  if (first !== undefined && last !== undefined && first <= last) return [first, last];
  throw new InvalidArgumentError('Expected a positive number of seeds, or A-B with A <= B.');
}

const COMMON_OPTIONS = [
  new Option('--seed <n>', 'run this seed only').argParser(parseSeed).conflicts('seeds'),
  new Option('--seeds <n|A-B>', 'run seeds 1 to n, or A to B').argParser(parseSeeds),
  new Option('--bail', 'stop at the first failure'),
  new Option('--trace', 'print every event or action'),
  // The npm scripts of the single tests accept these. `--single-seeds` makes `--seeds N` mean `--seed N`.
  new Option('--first <seed>').argParser(parseSeed).hideHelp(),
  new Option('--single-seeds').hideHelp(),
  new Option('--verbose').hideHelp(),
];

function selectSeeds({ seed, seeds, first, singleSeeds }: CommonOptions, defaults: SeedRange): SeedRange {
  if (seed !== undefined) return [seed, seed];
  if (typeof seeds === 'object') return seeds;
  if (seeds !== undefined && singleSeeds) return [seeds, seeds];
  const from = first ?? (seeds === undefined ? defaults[0] : 1);
  return [from, from + (seeds ?? defaults[1] - defaults[0] + 1) - 1];
}

function describeSeeds({ range: [first, last], count }: SeedRun): string {
  if (count === 0) return 'no seeds';
  return count === 1 ? `seed ${first}` : `seeds ${first} to ${last}`;
}

async function runTest(name: string, { summary, load }: Entry, args: readonly string[]): Promise<boolean> {
  const { test } = await load();
  const command = new Command(`npm run seeded -- ${name}`).description(summary);
  // A test may redefine a common option, to give it a value.
  const common = COMMON_OPTIONS.filter(({ long }) => test.options.every((own) => own.long !== long));
  for (const option of [...common, ...test.options]) command.addOption(option);
  const options = command.parse(args, { from: 'user' }).opts<CommonOptions>();
  const seeds = new SeedRun({
    range: selectSeeds(options, test.defaultSeeds(options)),
    bail: options.bail === true,
    trace: (options.trace ?? options.verbose) !== undefined,
  });
  const heading = `${describeSeeds(seeds)} at commit ${commit()}`;
  console.log(heading);
  await test.run(options, seeds);
  for (const failure of seeds.failures) console.log(`FAILED ${failure}`);
  console.log(`${heading}: ${seeds.failures.length} failed${seeds.is_interrupted ? ', interrupted' : ''}`);
  return seeds.failures.length === 0;
}

function usage(): string {
  const rows = Object.entries(TESTS).map(([name, { summary }]) => `  ${name.padEnd(13)}${summary}`);
  const ending = '"npm run seeded -- TEST --help" lists the options of a test.';
  return [
    'Usage: npm run seeded -- TEST [--seed N | --seeds N | --seeds A-B] [--bail] [--trace]',
    '',
    ...rows,
    '',
    ending,
  ].join('\n');
}

const [name = '--help', ...args] = process.argv.slice(2);
if (Object.hasOwn(TESTS, name)) {
  process.exitCode = (await runTest(name, TESTS[name]!, args)) ? 0 : 1;
} else if (name === '--help' || name === '-h') {
  console.log(usage());
} else {
  console.error(`there is no seeded test "${name}"\n\n${usage()}`);
  process.exitCode = 1;
}
