/** The median and range over several rounds. */
export interface Spread {
  readonly median: number;
  readonly min: number;
  readonly max: number;
}

export function spread(values: readonly number[]): Spread {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = (sorted.length - 1) / 2;
  const low = sorted[Math.floor(middle)] ?? 0;
  const high = sorted[Math.ceil(middle)] ?? 0;
  return { median: (low + high) / 2, min: sorted[0] ?? 0, max: sorted.at(-1) ?? 0 };
}

/** The smallest value that at least `share` of the values do not exceed, or 0 if there are none. */
export function quantile(values: readonly number[], share: number): number {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.max(0, Math.ceil(share * sorted.length) - 1)] ?? 0;
}

/**
 * Formats a number with thousands separators and at least three significant digits. Integers get no decimals.
 */
export function figure(value: number): string {
  const size = Math.abs(value);
  const digits = Number.isInteger(value) || size >= 100 ? 0 : size >= 10 ? 1 : size >= 1 ? 2 : 3;
  return value.toLocaleString('en-US', { minimumFractionDigits: digits, maximumFractionDigits: digits });
}

/** Formats as `median (min–max)`, or as one number for a single round. */
export function spreadText({ median, min, max }: Spread): string {
  return Object.is(min, max) ? figure(median) : `${figure(median)} (${figure(min)}–${figure(max)})`;
}

/** Formats the median and range of a figure over the rounds. */
export function over<T>(rounds: readonly T[], pick: (round: T) => number): string {
  return spreadText(spread(rounds.map(pick)));
}

export function median<T>(rounds: readonly T[], pick: (round: T) => number): number {
  return spread(rounds.map(pick)).median;
}

/** A statistic, and half the width of its 95% confidence interval. One round has no interval. */
export interface Estimate {
  readonly value: number;
  readonly margin: number | undefined;
}

/** Student's t for 95% and 1 to 4 degrees of freedom. Above that, a series is accurate to 1%. */
const SMALL_T = [12.71, 4.3, 3.18, 2.78];

/**
 * Estimates a statistic of independent rounds. The interval comes from the jackknife, which omits each round in
 * turn, and so also works for a ratio of sums.
 */
export function estimate<T>(rounds: readonly T[], statistic: (rounds: readonly T[]) => number): Estimate {
  const value = statistic(rounds);
  const degrees = rounds.length - 1;
  if (degrees < 1) return { value, margin: undefined };
  const partial = rounds.map((_, i) => statistic(rounds.toSpliced(i, 1)));
  const center = mean(partial, (one) => one);
  const variance = degrees * mean(partial, (one) => (one - center) ** 2);
  const t = SMALL_T[degrees - 1] ?? 1.96 + 2.4 / degrees + 3 / degrees ** 2;
  // A ratio is undefined without the only round in which a system responded.
  return { value, margin: Number.isFinite(variance) ? t * Math.sqrt(variance) : undefined };
}

/** Formats as `value ± margin`. */
export function estimateText({ value, margin }: Estimate): string {
  return margin === undefined ? value.toFixed(2) : `${value.toFixed(2)} ± ${margin.toFixed(2)}`;
}

export function mean<T>(rounds: readonly T[], pick: (round: T) => number): number {
  return rounds.reduce((sum, round) => sum + pick(round), 0) / rounds.length;
}

/** Returns the items in random order. */
export function shuffled<T>(items: readonly T[]): T[] {
  const keyed = items.map((item) => ({ item, key: Math.random() }));
  return keyed.sort((a, b) => a.key - b.key).map(({ item }) => item);
}
