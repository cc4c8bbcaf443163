/**
 * Bucket bounds within a decade. They include the usual 1, 2 and 5, and are finer so that quantiles are
 * useful.
 */
const STEPS = [1, 1.25, 1.6, 2, 2.5, 3.2, 4, 5, 6.4, 8] as const;

/**
 * The range covers 10 microseconds, about the fastest flush, to over a minute, after which clients have timed
 * out.
 */
const FIRST_EXPONENT = -5;
const DECADES = 7;

/** Upper bounds of the buckets, in seconds. Longer durations go into an overflow bucket. */
export const BOUNDS_S: readonly number[] = Array.from({ length: DECADES }, (_, decade) =>
  STEPS.map((step) => Number(`${step}e${FIRST_EXPONENT + decade}`)),
).flat();

const BOUNDS_MS = Float64Array.from(BOUNDS_S, (bound) => bound * 1000);

/** A histogram of durations, with constant memory and a few comparisons per sample. */
export class Durations {
  readonly counts = new Float64Array(BOUNDS_MS.length + 1);
  count = 0;
  sum_ms = 0;

  /** Records `times` samples of this duration. */
  note(duration_ms: number, times = 1): void {
    const bucket = bucketOf(duration_ms);
    this.counts[bucket] = (this.counts[bucket] ?? 0) + times;
    this.count += times;
    this.sum_ms += duration_ms * times;
  }

  /** Merges another histogram into this one. */
  add(other: Durations): void {
    for (const [bucket, count] of other.counts.entries()) {
      this.counts[bucket] = (this.counts[bucket] ?? 0) + count;
    }
    this.count += other.count;
    this.sum_ms += other.sum_ms;
  }

  /** Estimates the quantile `share` (0 to 1) in milliseconds. Returns null without samples. */
  quantile_ms(share: number): number | null {
    if (this.count === 0) return null;
    const wanted = share * this.count;
    let seen = 0;
    for (const [bucket, count] of this.counts.entries()) {
      if (count > 0 && seen + count >= wanted) {
        const from = BOUNDS_MS[bucket - 1] ?? 0;
        const to = BOUNDS_MS[bucket] ?? from;
        return from + ((to - from) * (wanted - seen)) / count;
      }
      seen += count;
    }
    return BOUNDS_MS.at(-1) ?? null;
  }

  clear(): void {
    this.counts.fill(0);
    this.count = 0;
    this.sum_ms = 0;
  }
}

/** Returns the first bucket whose upper bound is at least the duration. */
function bucketOf(duration_ms: number): number {
  let low = 0;
  let high = BOUNDS_MS.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((BOUNDS_MS[middle] ?? 0) < duration_ms) low = middle + 1;
    else high = middle;
  }
  return low;
}
