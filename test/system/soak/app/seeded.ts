import { Option } from 'commander';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { positiveOption, randomSeed, type SeededTest } from '../../../runner/seeded-test.js';
import { mochaGlobalSetup } from '../../../support/environment.js';
import { porcupineMissing } from '../../faults/support/porcupine.js';
import { Report } from '../report.js';
import { soak, type Options } from './soak.js';

export const test: SeededTest<Options> = {
  options: [
    positiveOption('--minutes <n>', 'duration of the load').makeOptionMandatory(),
    new Option('--upgrade-from <dir>', 'built checkout of an earlier release to start with').argParser(
      (path) => resolve(path),
    ),
  ],
  defaultSeeds: randomSeed,
  async run(options, seeds) {
    const missing = porcupineMissing();
    if (missing !== undefined) {
      seeds.failures.push(`to start the soak test: Porcupine is not available (${missing})`);
      return;
    }
    mochaGlobalSetup();
    const signal = seeds.catchSignals();
    await seeds.each(async (seed) => {
      const report = new Report(mkdtempSync(join(tmpdir(), 'paxosd-soak-')));
      await soak(options, seed, report, signal);
      return report.violations[0];
    });
  },
};
