import { Option } from 'commander';
import { positiveOption, printReport, type SeededTest } from '../../runner/seeded-test.js';
import { removeStartupCosts } from '../../support/environment.js';
import { launchSeed } from './launch.js';

interface Options {
  readonly length: number;
  readonly steps?: readonly string[];
  readonly releases: boolean;
}

export const test: SeededTest<Options> = {
  options: [
    positiveOption('--length <n>', 'number of random steps per seed', 8),
    new Option('--steps <names>', 'comma-separated procedures to run instead').argParser((text) =>
      text.split(','),
    ),
    new Option('--no-releases', 'omit upgrades, which build earlier releases from the Git history'),
  ],
  defaultSeeds: () => [1, 200],
  run({ length, steps, releases }, seeds) {
    removeStartupCosts();
    const signal = seeds.catchSignals();
    const options = { length, steps, has_releases: releases, verbose: seeds.trace };
    return seeds.each(async (seed) => printReport(await launchSeed({ ...options, seed }, signal)));
  },
};
