/** `npm run test:backup`: runs a range of seeds of the backup model. */
import { Command, InvalidArgumentError, Option } from 'commander';
import { parseSeedRange } from '../../support/seed-range.js';
import { MUTANTS, type Mutant } from './mutants.js';
import { report, runSeed } from './run-seed.js';
import { STEPS } from './steps.js';
import { loadSubject } from './subject.js';

interface Options {
  readonly seeds: readonly [number, number];
  readonly steps?: readonly string[];
  readonly release?: '0.4.0';
  readonly upgradeFrom?: '0.4.0';
  readonly mutant?: Mutant;
  readonly trace?: boolean;
}

function parseSteps(text: string): string[] {
  const [names, known] = [text.split(','), STEPS.map(({ name }) => name)];
  if (names.every((name) => known.includes(name))) return names;
  throw new InvalidArgumentError(`Expected some of ${known.join(', ')}.`);
}

const options = new Command('npm run test:backup --')
  .description('Run the continuous backup against a simulated store, and check a restore after every step.')
  .option('--seeds <A-B>', 'seed or inclusive range of seeds', parseSeedRange, [1, 2000])
  .option('--steps <names>', 'comma-separated steps to use besides write', parseSteps)
  .addOption(new Option('--release <version>', 'release to test instead of this checkout').choices(['0.4.0']))
  .addOption(
    new Option('--upgrade-from <version>', 'release that writes the backup first').choices(['0.4.0']),
  )
  .addOption(new Option('--mutant <name>', 'deliberate bug to insert').choices(Object.keys(MUTANTS)))
  .option('--trace', 'print every event of every seed')
  .parse()
  .opts<Options>();

const { seeds, steps, release, upgradeFrom, mutant, trace } = options;
const subject = await loadSubject(release, mutant);
const upgrade = upgradeFrom && (await loadSubject(upgradeFrom));
const failures = new Map<string, number[]>();
for (let seed = seeds[0]; seed <= seeds[1]; seed++) {
  const result = await runSeed(subject, seed, { steps, upgrade });
  const { failure } = result;
  if (failure !== undefined) {
    failures.set(failure.property, [...(failures.get(failure.property) ?? []), seed]);
  }
  // Only the first failure of each property is printed with its steps.
  if (trace) console.log(report(seed, result, Infinity));
  else if (failure !== undefined) {
    console.log(report(seed, failures.get(failure.property)!.length > 1 ? { ...result, trace: [] } : result));
  }
}
const failed = [...failures.values()].flat().length;
console.log(`\n${seeds[1] - seeds[0] + 1 - failed} passed, ${failed} failed`);
for (const [property, list] of failures) console.log(`${property}: ${list.join(' ')}`);
if (failed > 0) console.log('Replay a seed with the same options, --seeds N and --trace.');
process.exitCode = failed === 0 ? 0 : 1;
