import { Option } from 'commander';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { NO_SEEDS, positiveOption, type SeededTest } from '../../../runner/seeded-test.js';
import { mochaGlobalSetup } from '../../../support/environment.js';
import { Report } from '../report.js';
import { MODES, runSteadyLoad, useClusterKey } from './run.js';

interface Options {
  readonly mode: keyof typeof MODES;
  readonly minutes: number;
  readonly rate: number;
}

const READING_INTERVAL_MS = 10_000;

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
    useClusterKey(report.directory);
    const plan = { ...options, mode: MODES[options.mode], reading_interval_ms: READING_INTERVAL_MS };
    await runSteadyLoad(plan, report, seeds.catchSignals());
    seeds.failures.push(...report.violations);
  },
};
