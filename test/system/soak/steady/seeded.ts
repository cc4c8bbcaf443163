import { Option } from 'commander';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { NO_SEEDS, positiveOption, type SeededTest } from '../../../runner/seeded-test.js';
import { mochaGlobalSetup } from '../../../support/environment.js';
import { Report } from '../keep/report.js';
import { MODES, runSteadyLoad, type Options } from './run.js';

export const test: SeededTest<Options> = {
  options: [
    positiveOption('--minutes <n>', 'duration of the load').makeOptionMandatory(),
    new Option('--mode <name>', 'the deployment').choices(Object.keys(MODES)).default('directory'),
    positiveOption('--rate <n>', 'limit on the writes per second', 100),
  ],
  // The load makes no random choice.
  defaultSeeds: () => NO_SEEDS,
  async run(options, seeds) {
    mochaGlobalSetup();
    const report = new Report(mkdtempSync(join(tmpdir(), 'paxosd-steady-')));
    report.print(`${JSON.stringify(options)}; logs and readings are in ${report.directory}`);
    await report.attempt('the run', () => runSteadyLoad(options, report, seeds.catchSignals()));
    seeds.failures.push(...report.violations);
  },
};
