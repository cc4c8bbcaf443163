import { positiveOption, randomSeed, type SeededTest } from '../../runner/seeded-test.js';
import { expectLinearizable } from '../faults/support/history.js';
import { porcupineMissing } from '../faults/support/porcupine.js';
import { soak } from './soak.js';

interface Options {
  readonly minutes: number;
  readonly nodes: number;
  readonly periodS: number;
  readonly rate: number;
  readonly clients: number;
}

const SIGNAL_NUMBERS = { SIGHUP: 1, SIGINT: 2, SIGTERM: 15 };

async function runSeed(
  seed: number,
  { minutes, nodes, clients, periodS, rate }: Options,
): Promise<string | undefined> {
  const period_ms = periodS * 1_000;
  const periods = Math.max(1, Math.round((minutes * 60_000) / period_ms));
  const heading = `soak of ${minutes} min, ${nodes} nodes, seed ${seed}`;
  console.log(heading);
  const began_ms = performance.now();
  try {
    const totals = await soak({
      ...{ seed, nodes, clients, periods, period_ms, print: console.log },
      faults_per_period: Infinity,
      steady_per_s: rate,
      checkHistory: expectLinearizable,
    });
    for (const line of totals.lines()) console.log(line);
    const took_s = (performance.now() - began_ms) / 1_000;
    console.log(`${heading}: ${totals.periods.length} checks in ${took_s.toFixed(0)} s, nothing violated`);
    return undefined;
  } catch (error) {
    console.log(error instanceof Error ? (error.stack ?? error.message) : String(error));
    return String(error).split('\n', 1)[0];
  }
}

export const test: SeededTest<Options> = {
  options: [
    positiveOption('--minutes <n>', 'total duration of the faults').makeOptionMandatory(),
    positiveOption('--nodes <n>', 'agents in the cluster', 3),
    positiveOption('--period-s <n>', 'seconds of faults before each check', 60),
    positiveOption('--rate <n>', 'requests per second of the steady writer', 60),
    positiveOption('--clients <n>', 'clients whose histories are checked', 6),
  ],
  defaultSeeds: randomSeed,
  run(options, seeds) {
    // The nodes are killed by exit handlers, which the default action of a signal would skip.
    for (const [signal, number] of Object.entries(SIGNAL_NUMBERS)) {
      process.once(signal, () => process.exit(128 + number));
    }
    const missing = porcupineMissing();
    if (missing !== undefined) {
      console.log(`skipped: the linearizability check, because Porcupine is not available (${missing})`);
    }
    return seeds.each((seed) => runSeed(seed, options));
  },
};
