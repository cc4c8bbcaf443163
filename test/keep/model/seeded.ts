import { Option } from 'commander';
import { REPLICATION_MUTANTS } from '../../../tools/mutants/replication.js';
import { IS_INSTRUMENTED, namesOf, withMutant, type Mutant } from '../../../tools/mutants/switches.js';
import type { SeededTest, SeedRun } from '../../runner/seeded-test.js';
import { instrumentedUrl } from '../../support/mutants.js';
import { Counters } from '../../system/simulator/report/counters.js';
import { run, unseen, type Options as RunOptions, type Result } from './run.js';

interface Options {
  readonly seed?: number;
  readonly mistake?: Mutant;
}

/** The number of trace lines printed for the first failing run. */
const SHOWN_LINES = 40;

/** The length of each failure in the summary. */
const SUMMARY_LENGTH = 200;

async function runSeeds({ seed: only, mistake }: Options, seeds: SeedRun): Promise<void> {
  const runSeed = (seed: number, options: RunOptions): Result =>
    mistake === undefined ? run(seed, options) : withMutant(mistake, () => run(seed, options));
  const is_traced = seeds.trace || only !== undefined;
  const began_ms = performance.now();
  const counters = new Counters();
  let events = 0;
  let count = 0;
  await seeds.each((seed) => {
    const result = runSeed(seed, is_traced ? { trace: console.log } : {});
    const message = result.violation?.message;
    counters.merge(result.counters);
    events += result.events;
    count++;
    if (message === undefined || is_traced) return message;
    if (seeds.failures.length === 0) {
      const lines: string[] = [];
      runSeed(seed, { trace: (line) => lines.push(line) });
      console.log([...lines.slice(-SHOWN_LINES), `seed ${seed} fails: ${message}`].join('\n'));
    }
    return message.slice(0, SUMMARY_LENGTH);
  });
  for (const [name, times] of [...counters.counts].sort()) {
    console.log(`${String(times).padStart(10)}  ${name}`);
  }
  if (count > 1) seeds.failures.push(...unseen(counters, count).map((name) => `never seen: ${name}`));
  console.log(`${events} events in ${((performance.now() - began_ms) / 1000).toFixed(1)} s`);
}

export const test: SeededTest<Options> = {
  options: [new Option('--mistake <name>', 'mutant to enable').choices(namesOf(REPLICATION_MUTANTS))],
  defaultSeeds: () => [1, 1_000],
  async run(options, seeds) {
    if (options.mistake === undefined || IS_INSTRUMENTED) return runSeeds(options, seeds);
    const instrumented = (await import(instrumentedUrl(import.meta.url))) as { test: SeededTest<Options> };
    return instrumented.test.run(options, seeds);
  },
};
