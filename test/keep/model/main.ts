import { Command, InvalidArgumentError, Option } from 'commander';
import { IS_INSTRUMENTED, namesOf, withMutant, type Mutant } from '../../../tools/mutants/switches.js';
import { REPLICATION_MUTANTS } from '../../../tools/mutants/table.js';
import { instrumentedUrl } from '../../support/mutants.js';
import { commit } from '../../simulator/commit.js';
import { Counters } from '../../simulator/report/counters.js';
import { run, unseen, type Result } from './run.js';

interface Options {
  readonly seeds: number;
  readonly first: number;
  readonly seed?: number;
  readonly mistake?: Mutant;
}

/** Lines of a failing run that are shown. */
const SHOWN_LINES = 40;

function parseWhole(text: string): number {
  const n = Number(text);
  if (!Number.isSafeInteger(n) || n < 0) throw new InvalidArgumentError('a whole number is wanted');
  return n;
}

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

/** Runs a seed once more for the end of its story. */
function explain({ seed, violation }: Result): void {
  const lines: string[] = [];
  run(seed, { trace: (line) => lines.push(line) });
  for (const line of lines.slice(-SHOWN_LINES)) say(line);
  say(`seed ${seed} fails: ${violation?.message ?? ''}`);
}

function main({ seeds, first, seed }: Options): void {
  const began_ms = performance.now();
  const counters = new Counters();
  const from = seed ?? first;
  const count = seed === undefined ? seeds : 1;
  let failed = 0;
  let events = 0;
  for (let each = from; each < from + count; each++) {
    const result = run(each, seed === undefined ? {} : { trace: say });
    counters.merge(result.counters);
    events += result.events;
    if (result.violation === undefined) continue;
    failed++;
    if (seed !== undefined) say(`seed ${each} fails: ${result.violation.message}`);
    else if (failed === 1) explain(result);
    else say(`seed ${each} fails: ${result.violation.message.slice(0, 200)}`);
  }
  const lacking = count > 1 ? unseen(counters, count) : [];
  for (const [name, times] of [...counters.counts].sort()) say(`${String(times).padStart(10)}  ${name}`);
  for (const name of lacking) say(`FAILED never seen: ${name}`);
  const took_s = ((performance.now() - began_ms) / 1000).toFixed(1);
  const heading = count === 1 ? `seed ${from}` : `seeds ${from} to ${from + count - 1}`;
  say(`${heading} at commit ${commit()}: ${failed} failed; ${events} events in ${took_s} s`);
  process.exitCode = failed > 0 || lacking.length > 0 ? 1 : 0;
}

const options = new Command('sim:keep')
  .description(
    'Runs programs that are kept, and their nodes, in a model, under every fault that a seed draws.',
  )
  .option('--seeds <n>', 'how many seeds to run', parseWhole, 1_000)
  .option('--first <seed>', 'the first of them', parseWhole, 1)
  .option('--seed <seed>', 'run this seed only, and print every event', parseWhole)
  .addOption(
    new Option('--mistake <name>', 'with this deliberate mistake').choices(namesOf(REPLICATION_MUTANTS)),
  )
  .parse()
  .opts<Options>();
if (options.mistake === undefined) main(options);
else if (IS_INSTRUMENTED) withMutant(options.mistake, () => main(options));
else await import(instrumentedUrl(import.meta.url));
