import { Option } from 'commander';
import { resolve } from 'node:path';
import { positiveOption, randomSeed, type SeededTest } from '../../../runner/seeded-test.js';
import { whyNoEmulator } from '../../faults/support/emulated-links.js';
import { whyNoNamespaces } from '../../faults/support/namespaces.js';
import { porcupineEnvironment, porcupineMissing } from '../../faults/support/porcupine.js';
import { runIsolated } from '../isolated-run.js';
import type { Options } from './soak.js';

export const test: SeededTest<Options> = {
  options: [
    positiveOption('--minutes <n>', 'duration of the load').makeOptionMandatory(),
    new Option('--upgrade-from <dir>', 'built checkout of an earlier release to start with').argParser(
      (path) => resolve(path),
    ),
  ],
  defaultSeeds: randomSeed,
  async run(options, seeds) {
    const missing = whyNoNamespaces() ?? whyNoEmulator() ?? porcupineMissing();
    if (missing !== undefined) {
      seeds.failures.push(`to start the soak test: ${missing}`);
      return;
    }
    Object.assign(process.env, porcupineEnvironment());
    const signal = seeds.catchSignals();
    await seeds.each((seed) => runIsolated('app/run.js', { ...options, seed }, signal));
  },
};
