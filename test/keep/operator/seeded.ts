import { Option } from 'commander';
import { positiveOption, printReport, type SeededTest } from '../../runner/seeded-test.js';
import { removeStartupCosts } from '../../support/environment.js';
import { runSeed } from './run-seed.js';
import { STEPS } from './steps.js';

interface Options {
  readonly length: number;
  readonly steps?: readonly string[];
  readonly release?: '0.6.0';
}

const STEP_NAMES = STEPS.map(({ name }) => name).join(', ');

export const test: SeededTest<Options> = {
  options: [
    positiveOption('--length <n>', 'number of random steps per seed', 30),
    new Option('--steps <names>', `comma-separated steps to run instead: ${STEP_NAMES}`).argParser((text) =>
      text.split(','),
    ),
    new Option('--release <version>', 'release to test instead of this build').choices(['0.6.0']),
  ],
  defaultSeeds: () => [1, 100],
  run({ length, steps, release }, seeds) {
    removeStartupCosts();
    const signal = seeds.catchSignals();
    const options = {
      steps: steps ?? length,
      release,
      onTrace: seeds.trace ? console.error : undefined,
      signal,
    };
    return seeds.each(async (seed) => printReport(await runSeed({ ...options, seed })));
  },
};
