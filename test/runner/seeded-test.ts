/** The interface between `seeded.ts` and the tests that it runs. */
import { InvalidArgumentError, Option } from 'commander';
import { setImmediate as nextTurn } from 'node:timers/promises';

/** Both ends are included. */
export type SeedRange = readonly [first: number, last: number];

/** A test's module exports this as `test`. */
export interface SeededTest<Options> {
  /** Its own options, besides those that all tests have. */
  readonly options: readonly Option[];
  /** The seeds that run if the command selects none. */
  defaultSeeds(options: Options): SeedRange;
  run(options: Options, seeds: SeedRun): Promise<void>;
}

export interface SeedSettings {
  readonly range: SeedRange;
  readonly bail: boolean;
  readonly trace: boolean;
}

/** The selected seeds, and their results. */
export class SeedRun implements SeedSettings {
  readonly range: SeedRange;
  readonly bail: boolean;
  readonly trace: boolean;
  /** One line for each failure. */
  readonly failures: string[] = [];
  #interruption: AbortController | undefined;

  constructor({ range, bail, trace }: SeedSettings) {
    this.range = range;
    this.bail = bail;
    this.trace = trace;
  }

  get count(): number {
    return this.range[1] - this.range[0] + 1;
  }

  get is_interrupted(): boolean {
    return this.#interruption?.signal.aborted === true;
  }

  /** From now on, SIGINT and SIGTERM abort the returned signal, so that the test can stop its processes. */
  catchSignals(): AbortSignal {
    const interruption = new AbortController();
    for (const name of ['SIGINT', 'SIGTERM']) process.on(name, () => interruption.abort());
    this.#interruption = interruption;
    return interruption.signal;
  }

  /** Runs the seeds in turn. `runSeed` prints the details, and returns the summary of a failure. */
  async each(runSeed: (seed: number) => Promise<string | undefined> | string | undefined): Promise<void> {
    for (let seed = this.range[0]; seed <= this.range[1] && !this.is_interrupted; seed++) {
      const failure = await runSeed(seed);
      if (failure !== undefined) this.failures.push(`seed ${seed}: ${failure}`);
      if (failure !== undefined && this.bail) return;
      // A test in virtual time never returns to the event loop, where signals are delivered.
      await nextTurn();
    }
  }
}

export const NO_SEEDS: SeedRange = [1, 0];

export function randomSeed(): SeedRange {
  const seed = 1 + Math.floor(Math.random() * (2 ** 31 - 1));
  return [seed, seed];
}

function parsePositive(text: string): number {
  const n = Number(text);
  if (!Number.isSafeInteger(n) || n < 1) throw new InvalidArgumentError('Expected a positive integer.');
  return n;
}

/** Creates an option whose value is a positive integer. */
export function positiveOption(flags: string, description: string, default_value?: number): Option {
  return new Option(flags, description).argParser(parsePositive).default(default_value);
}

/** Prints the report of a seed on real nodes, and returns its first line if the seed has failed. */
export function printReport({ passed, report }: { passed: boolean; report: string }): string | undefined {
  console.log(passed ? report : `\n${report}\n`);
  return passed ? undefined : report.split('\n', 1)[0]!.replace(/^seed \d+ /, '');
}
