import { Command, InvalidArgumentError, Option } from 'commander';
import { IS_INSTRUMENTED, namesOf, withMutant, type Mutant } from '../../../tools/mutants/switches.js';
import { instrumentedUrl } from '../../support/mutants.js';
import { commit } from '../../system/simulator/commit.js';
import { Counters } from '../../system/simulator/report/counters.js';
import { run, unseen, type Result } from './run.js';
import { REPLICATION_MUTANTS } from '../../../tools/mutants/replication.js';

interface Options {
  readonly seeds: number;
  readonly first: number;
  readonly seed?: number;
  readonly mistake?: Mutant;
}

/** The number of trace lines printed for a failing run. */
const SHOWN_LINES = 40;

function parseInteger(text: string): number {
  const n = Number(text);
  if (!Number.isSafeInteger(n) || n < 0) throw new InvalidArgumentError('expected a non-negative integer');
  return n;
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

/** Reruns a seed and prints the end of its trace. */
function explain({ seed, violation }: Result): void {
  const lines: string[] = [];
  run(seed, { trace: (line) => lines.push(line) });
  for (const line of lines.slice(-SHOWN_LINES)) print(line);
  print(`seed ${seed} fails: ${violation?.message ?? ''}`);
}

function main({ seeds, first, seed }: Options): void {
  const began_ms = performance.now();
  const counters = new Counters();
  const from = seed ?? first;
  const count = seed === undefined ? seeds : 1;
  let failed = 0;
  let events = 0;
  for (let each = from; each < from + count; each++) {
    const result = run(each, seed === undefined ? {} : { trace: print });
    counters.merge(result.counters);
    events += result.events;
    if (result.violation === undefined) continue;
    failed++;
    if (seed !== undefined) print(`seed ${each} fails: ${result.violation.message}`);
    else if (failed === 1) explain(result);
    else print(`seed ${each} fails: ${result.violation.message.slice(0, 200)}`);
  }
  const lacking = count > 1 ? unseen(counters, count) : [];
  for (const [name, times] of [...counters.counts].sort()) print(`${String(times).padStart(10)}  ${name}`);
  for (const name of lacking) print(`FAILED never seen: ${name}`);
  const took_s = ((performance.now() - began_ms) / 1000).toFixed(1);
  const heading = count === 1 ? `seed ${from}` : `seeds ${from} to ${from + count - 1}`;
  print(`${heading} at commit ${commit()}: ${failed} failed; ${events} events in ${took_s} s`);
  process.exitCode = failed > 0 || lacking.length > 0 ? 1 : 0;
}

const options = new Command('sim:keep')
  .description('Run a model of replicated programs and their nodes under seeded faults.')
  .option('--seeds <n>', 'number of seeds to run', parseInteger, 1_000)
  .option('--first <seed>', 'first seed', parseInteger, 1)
  .option('--seed <seed>', 'run this seed only, and print every event', parseInteger)
  .addOption(new Option('--mistake <name>', 'mutant to enable').choices(namesOf(REPLICATION_MUTANTS)))
  .parse()
  .opts<Options>();
if (options.mistake === undefined) main(options);
else if (IS_INSTRUMENTED) withMutant(options.mistake, () => main(options));
else await import(instrumentedUrl(import.meta.url));
