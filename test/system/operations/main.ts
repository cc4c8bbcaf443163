/** `npm run test:operations`: runs a range of seeds, one cluster at a time. */
import { Command, InvalidArgumentError } from 'commander';
import { removeStartupCosts } from '../../support/environment.js';
import { parseSeedRange } from '../../support/seed-range.js';
import { launchSeed } from './launch.js';

interface Options {
  readonly seeds: readonly [number, number];
  readonly length: number;
  readonly steps?: readonly string[];
  readonly releases: boolean;
  readonly verbose?: boolean;
}

function parseLength(text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new InvalidArgumentError('Expected a positive integer.');
  return Number(text);
}

const { seeds, length, steps, releases, verbose } = new Command('npm run test:operations --')
  .description('Run random operating procedures on real nodes and verify the status that they report.')
  .option('--seeds <A-B>', 'seed or inclusive range of seeds', parseSeedRange, [1, 200])
  .option('--length <n>', 'number of random steps per seed', parseLength, 8)
  .option('--steps <names>', 'comma-separated procedures to run instead', (text) => text.split(','))
  .option('--no-releases', 'omit upgrades, which build earlier releases from the Git history')
  .option('--verbose', 'print each action')
  .parse()
  .opts<Options>();

removeStartupCosts();

const interruption = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => interruption.abort());

const failures: string[] = [];
let count = 0;
for (let seed = seeds[0]; seed <= seeds[1] && !interruption.signal.aborted; seed++, count++) {
  const options = { seed, length, steps, has_releases: releases, verbose: verbose === true };
  const { passed, report } = await launchSeed(options, interruption.signal);
  console.log(passed ? report : `\n${report}\n`);
  if (!passed) failures.push(report.split('\n', 1)[0]!);
}
console.log([`\n${count - failures.length} passed, ${failures.length} failed`, ...failures].join('\n'));
process.exitCode = failures.length === 0 ? 0 : 1;
