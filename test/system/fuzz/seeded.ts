import { Option } from 'commander';
import { positiveOption, randomSeed, type SeededTest } from '../../runner/seeded-test.js';
import { fuzz, isFlat, type Report, type Sample } from './fuzzer.js';
import { TARGETS } from './targets.js';

interface Options {
  readonly cases: number;
  readonly target?: string;
}

const MIB = 1024 * 1024;

function printLine(line: string): void {
  process.stdout.write(`${line}\n`);
}

function print(report: Report): void {
  const { cases, kept, took_ms, codes } = report;
  const all = new Map<string, number>();
  for (const [name, count] of codes) {
    const target = name.split(':')[0] ?? '';
    all.set(target, (all.get(target) ?? 0) + count);
  }
  for (const [name, count] of [...codes].sort(([a], [b]) => a.localeCompare(b))) {
    const share = (100 * count) / (all.get(name.split(':')[0] ?? '') ?? count);
    printLine(`  ${String(count).padStart(9)}  ${share.toFixed(1).padStart(5)} %  ${name}`);
  }
  printLine(
    `  ${cases} cases in ${(took_ms / 1000).toFixed(1)} s: ${((cases / took_ms) * 1000).toFixed(0)} a second; ${kept} are kept`,
  );
}

/** Prints each sample immediately, to show the progress of a long run. */
function printSample({ cases, rss_bytes, heap_bytes, descriptors }: Sample): void {
  printLine(
    `  after ${cases} cases: ${(rss_bytes / MIB).toFixed(1)} MiB resident, ` +
      `${(heap_bytes / MIB).toFixed(1)} MiB of objects, ${descriptors} descriptors`,
  );
}

export const test: SeededTest<Options> = {
  options: [
    positiveOption('--cases <n>', 'number of cases per seed').makeOptionMandatory(),
    new Option('--target <name>', 'run only this parser').choices(TARGETS.map(({ name }) => name)),
  ],
  defaultSeeds: randomSeed,
  run({ cases, target }, seeds) {
    const targets = TARGETS.filter(({ name }) => target === undefined || name === target);
    printLine(`${cases} cases for ${targets.map(({ name }) => name).join(', ')}`);
    return seeds.each(async (seed) => {
      const report = await fuzz(targets, { cases, seed, onSample: printSample });
      print(report);
      const { failure } = report;
      if (failure !== undefined) return `${failure.target}: ${failure.message}; kept in ${failure.file}`;
      return isFlat(report) ? undefined : 'memory or descriptors grow';
    });
  },
};
