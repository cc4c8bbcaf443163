import { InvalidArgumentError, Option } from 'commander';
import type { SeededTest } from '../../runner/seeded-test.js';
import { MUTANTS, type Mutant } from './mutants.js';
import { report, runSeed } from './run-seed.js';
import { STEPS } from './steps.js';
import { loadSubject } from './subject.js';

interface Options {
  readonly steps?: readonly string[];
  readonly release?: '0.4.0';
  readonly upgradeFrom?: '0.4.0';
  readonly mutant?: Mutant;
}

function parseSteps(text: string): string[] {
  const [names, known] = [text.split(','), STEPS.map(({ name }) => name)];
  if (names.every((name) => known.includes(name))) return names;
  throw new InvalidArgumentError(`Expected some of ${known.join(', ')}.`);
}

export const test: SeededTest<Options> = {
  options: [
    new Option('--steps <names>', 'comma-separated steps to use besides write').argParser(parseSteps),
    new Option('--release <version>', 'release to test instead of this checkout').choices(['0.4.0']),
    new Option('--upgrade-from <version>', 'release that writes the backup first').choices(['0.4.0']),
    new Option('--mutant <name>', 'deliberate bug to insert').choices(Object.keys(MUTANTS)),
  ],
  defaultSeeds: () => [1, 2000],
  async run({ steps, release, upgradeFrom, mutant }, seeds) {
    const subject = await loadSubject(release, mutant);
    const upgrade = upgradeFrom && (await loadSubject(upgradeFrom));
    const violated = new Set<string>();
    await seeds.each(async (seed) => {
      const result = await runSeed(subject, seed, { steps, upgrade });
      const property = result.failure?.property;
      if (seeds.trace) console.log(report(seed, result, Infinity));
      else if (property !== undefined) {
        // Only the first failure of each property is printed with its steps.
        console.log(report(seed, violated.has(property) ? { ...result, trace: [] } : result));
        violated.add(property);
      }
      return property;
    });
  },
};
