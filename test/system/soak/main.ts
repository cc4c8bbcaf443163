import { Command } from 'commander';
import { commit } from '../simulator/commit.js';
import { expectLinearizable } from '../faults/support/history.js';
import { porcupineMissing } from '../faults/support/porcupine.js';
import { parsePositive } from './options.js';
import { soak } from './soak.js';

interface Options {
  readonly minutes: number;
  readonly nodes: number;
  readonly seed: number;
  readonly periodS: number;
  readonly rate: number;
  readonly clients: number;
}

/** The upper bound of a random seed. */
const MAX_SEED = 2 ** 31;

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

async function main(options: Options): Promise<void> {
  const { seed, nodes, clients } = options;
  const period_ms = options.periodS * 1_000;
  const periods = Math.max(1, Math.round((options.minutes * 60_000) / period_ms));
  const heading = `soak of ${options.minutes} min, ${nodes} nodes, seed ${seed}, commit ${commit()}`;
  print(heading);
  const missing = porcupineMissing();
  if (missing !== undefined) {
    print(`skipped: the linearizability check, because Porcupine is not available (${missing})`);
  }
  const began_ms = performance.now();
  try {
    const totals = await soak({
      ...{ seed, nodes, clients, periods, period_ms, print },
      faults_per_period: Infinity,
      steady_per_s: options.rate,
      checkHistory: expectLinearizable,
    });
    for (const line of totals.lines()) print(line);
    const took_s = (performance.now() - began_ms) / 1_000;
    print(`${heading}: ${totals.periods.length} checks in ${took_s.toFixed(0)} s, nothing violated`);
  } catch (error) {
    print(error instanceof Error ? (error.stack ?? error.message) : String(error));
    print(`${heading}: violated`);
    process.exitCode = 1;
  }
}

for (const [signal, number] of [
  ['SIGINT', 2],
  ['SIGTERM', 15],
  ['SIGHUP', 1],
] as const) {
  process.once(signal, () => process.exit(128 + number));
}

const command = new Command('soak')
  .description('Run a real cluster under faults and load, and check it periodically.')
  .requiredOption('--minutes <n>', 'total duration of the faults', parsePositive)
  .option('--nodes <n>', 'agents in the cluster', parsePositive, 3)
  .option(
    '--seed <n>',
    'seed of the faults and the load',
    parsePositive,
    1 + Math.floor(Math.random() * MAX_SEED),
  )
  .option('--period-s <n>', 'seconds of faults before each check', parsePositive, 60)
  .option('--rate <n>', 'requests per second of the steady writer', parsePositive, 60)
  .option('--clients <n>', 'clients whose histories are checked', parsePositive, 6);
await main(command.parse().opts<Options>());
