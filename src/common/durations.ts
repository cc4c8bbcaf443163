/** The widest steps are 1, 2, 5 in each decade; these are finer, so that quantiles are of use, and have those among them. */
const STEPS = [1, 1.25, 1.6, 2, 2.5, 3.2, 4, 5, 6.4, 8] as const;

/** The shortest flush takes some microseconds; who waits for longer than a minute has given up. */
const FIRST_EXPONENT = -5;
const DECADES = 7;

/** The upper ends of the buckets, in seconds; what is above the last one counts in a bucket of its own. */
export const BOUNDS_S: readonly number[] = Array.from({ length: DECADES }, (_, decade) =>
  STEPS.map((step) => Number(`${step}e${FIRST_EXPONENT + decade}`)),
).flat();

const BOUNDS_MS = Float64Array.from(BOUNDS_S, (bound) => bound * 1000);

/** Durations in buckets. To note one costs a few comparisons, and memory is fixed. */
export class Durations {
  readonly counts = new Float64Array(BOUNDS_MS.length + 1);
  count = 0;
  sum_ms = 0;

  /** So many things took so long. */
  note(duration_ms: number, times = 1): void {
    const bucket = bucketOf(duration_ms);
    this.counts[bucket] = (this.counts[bucket] ?? 0) + times;
    this.count += times;
    this.sum_ms += duration_ms * times;
  }

  /** Counts what another one has counted, too. */
  add(other: Durations): void {
    for (const [bucket, count] of other.counts.entries())
      this.counts[bucket] = (this.counts[bucket] ?? 0) + count;
    this.count += other.count;
    this.sum_ms += other.sum_ms;
  }

  /** About the shortest duration that this share (0 to 1) of all doesn't exceed, in milliseconds; null if there were none. */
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

/** The first bucket whose end isn't below the duration. */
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
