/** `npm run test:operator`: runs a range of seeds, one cluster at a time. */
import { Command, InvalidArgumentError, Option } from 'commander';
import { removeStartupCosts } from '../../support/environment.js';
import { parseSeedRange } from '../../support/seed-range.js';
import { runSeed } from './run-seed.js';
import { STEPS } from './steps.js';

interface Options {
  readonly seeds: readonly [number, number];
  readonly length: number;
  readonly steps?: readonly string[];
  readonly release?: '0.6.0';
  readonly verbose?: boolean;
}

function parseLength(text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new InvalidArgumentError('Expected a positive integer.');
  return Number(text);
}

const { seeds, length, steps, release, verbose } = new Command('npm run test:operator --')
  .description(
    'Check that a careless operator cannot damage the replicated files. Every fourth seed uses --keep FILE.',
  )
  .option('--seeds <A-B>', 'seed or inclusive range of seeds', parseSeedRange, [1, 100])
  .option('--length <n>', 'number of random steps per seed', parseLength, 30)
  .option(
    '--steps <names>',
    `comma-separated steps to run instead: ${STEPS.map(({ name }) => name).join(', ')}`,
    (text) => text.split(','),
  )
  .addOption(new Option('--release <version>', 'release to test instead of this build').choices(['0.6.0']))
  .option('--verbose', 'print each action')
  .parse()
  .opts<Options>();

removeStartupCosts();

const interruption = new AbortController();
for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => interruption.abort());
const { signal } = interruption;

const failures: string[] = [];
let count = 0;
for (let seed = seeds[0]; seed <= seeds[1] && !signal.aborted; seed++, count++) {
  const onTrace = verbose === true ? console.error : undefined;
  const { passed, report } = await runSeed({ seed, steps: steps ?? length, release, onTrace, signal });
  console.log(passed ? report : `\n${report}\n`);
  if (!passed) failures.push(report.split('\n', 1)[0]!);
}
console.log([`\n${count - failures.length} passed, ${failures.length} failed`, ...failures].join('\n'));
process.exitCode = failures.length === 0 ? 0 : 1;
