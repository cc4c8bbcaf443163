import { Option } from 'commander';
import { resolve } from 'node:path';
import { positiveOption, randomSeed, type SeededTest } from '../../../runner/seeded-test.js';
import { whyNoNamespaces } from '../../faults/support/namespaces.js';
import { STRACE } from '../../faults/support/strace.js';
import { runIsolated } from '../isolated-run.js';
import { faultGroups } from './faults.js';
import { WORKLOADS, type Options } from './options.js';

function whyNotRunnable({ faults }: Options): string | undefined {
  const missing = process.getuid?.() === 0 && STRACE ? whyNoNamespaces() : 'it needs root and strace';
  if (missing !== undefined || faultGroups(faults).length > 0) return missing;
  const names = faultGroups().flatMap((group) => group.map(({ name }) => name));
  return `--faults matches none of these faults:\n${names.join('\n')}`;
}

export const test: SeededTest<Options> = {
  options: [
    positiveOption('--minutes <n>', 'duration of the load').makeOptionMandatory(),
    new Option('--program <name>', 'the program to replicate')
      .choices(Object.keys(WORKLOADS))
      .default('streams'),
    positiveOption('--volume-mib <n>', "size of each machine's volume", 768),
    new Option('--upgrade-from <dir>', 'built checkout of an earlier release to start with').argParser(
      (path) => resolve(path),
    ),
    positiveOption('--leader-timeout-ms <ms>', 'leader timeout, for a busy machine'),
    new Option('--faults <regexp>', 'inject only the faults whose names match'),
  ],
  defaultSeeds: randomSeed,
  async run(options, seeds) {
    const problem = whyNotRunnable(options);
    if (problem !== undefined) {
      seeds.failures.push(`to start the soak test: ${problem}`);
      return;
    }
    const signal = seeds.catchSignals();
    await seeds.each((seed) => runIsolated('keep/run.js', { ...options, seed }, signal));
  },
};
