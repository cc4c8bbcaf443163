/** Times an interface against its references. In each round, all get a turn with the same value, in random order. */
import { estimate, estimateText, figure, mean, shuffled } from '../stats.js';
import { randomText, sizeText, type Sizes } from './values.js';

/** The work that was completed in a turn. */
export interface Sample {
  readonly responses: number;
  readonly seconds: number;
}

/** Does the work with this value for about `ms`. */
export type Contender = (value: string, ms: number) => Promise<Sample>;

/** One row of the table. */
export interface Comparison {
  readonly interface: string;
  readonly load: string;
  /** Absent if the work has no value. */
  readonly sizes?: Sizes;
  readonly own: Contender;
  /** By name. */
  readonly references: Readonly<Record<string, Contender>>;
}

export interface Timing {
  readonly rounds: number;
  readonly turn_ms: number;
  readonly warm_up_ms: number;
}

type Round = ReadonlyMap<Contender, Sample>;

export const HEADINGS = ['interface', 'load', 'value', 'per second', '÷ reference'];

/** Returns the cells of the comparison's row. */
export async function compare(comparison: Comparison, timing: Timing): Promise<string[]> {
  const { own, references, sizes } = comparison;
  const runRound = async (ms: number): Promise<Round> => {
    const value = sizes === undefined ? '' : randomText(sizes);
    const samples = new Map<Contender, Sample>();
    for (const contender of shuffled([own, ...Object.values(references)])) {
      samples.set(contender, await contender(value, ms));
    }
    return samples;
  };
  await runRound(timing.warm_up_ms);
  const rounds: Round[] = [];
  while (rounds.length < timing.rounds) rounds.push(await runRound(timing.turn_ms));
  const ratios = Object.entries(references).map(([name, reference]) => {
    const ratio = estimate(rounds, (some) => rateOf(own, some) / rateOf(reference, some));
    return `${estimateText(ratio)} of ${name}`;
  });
  const rate = figure(Number(rateOf(own, rounds).toPrecision(3)));
  return [comparison.interface, comparison.load, sizes ? sizeText(sizes) : '', rate, ratios.join('; ')];
}

function rateOf(contender: Contender, rounds: readonly Round[]): number {
  const average = (field: keyof Sample): number =>
    mean(rounds, (round) => round.get(contender)?.[field] ?? 0);
  return average('responses') / average('seconds');
}

/** A contender that repeats one piece of work, which returns its number of responses. */
export function repeating(work: (value: string) => Promise<number>): Contender {
  return async (value, ms) => {
    const start_ms = performance.now();
    let responses = 0;
    do responses += await work(value);
    while (performance.now() - start_ms < ms);
    return { responses, seconds: (performance.now() - start_ms) / 1000 };
  };
}
