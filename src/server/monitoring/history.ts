import type { Seconds } from './self-report.js';
import type { Stopwatch } from './stopwatch.js';

/** Length of the history. */
export const HISTORY_S = 300;

/** Significant digits needed for a plot. */
const DIGITS = 3;

type Second = { readonly [Name in keyof Seconds]: number | null } & { readonly flush_ms: number };

/** Per-second history of throughput and latency. */
export class History {
  readonly #seconds: Second[] = [];
  #answers = 0;
  #chosen: number | undefined;

  /**
   * Records the past second. `chosen` is the commit index; undefined during catch-up, which does not reflect
   * the cluster's throughput.
   */
  tick(stopwatch: Stopwatch, chosen: number | undefined): void {
    const { answers, flushing_ms, recent } = stopwatch;
    const grown = chosen === undefined || this.#chosen === undefined ? null : chosen - this.#chosen;
    this.#seconds.push({
      answers: answers - this.#answers,
      median_ms: rounded(recent.total.quantile_ms(0.5)),
      p99_ms: rounded(recent.total.quantile_ms(0.99)),
      chosen: grown,
      flush_ms: Math.max(flushing_ms, recent.flush.quantile_ms(1) ?? 0),
    });
    if (this.#seconds.length > HISTORY_S) this.#seconds.shift();
    this.#answers = answers;
    this.#chosen = chosen;
  }

  get seconds(): Seconds {
    const all = (name: keyof Seconds): (number | null)[] => this.#seconds.map((second) => second[name]);
    return {
      answers: all('answers'),
      median_ms: all('median_ms'),
      p99_ms: all('p99_ms'),
      chosen: all('chosen'),
    };
  }

  /** Approximate duration of the slowest flush in the last `seconds`. */
  slowestFlush_ms(seconds: number): number {
    return rounded(Math.max(0, ...this.#seconds.slice(-seconds).map(({ flush_ms }) => flush_ms))) ?? 0;
  }
}

function rounded(value: number | null): number | null {
  return value === null ? null : Number(value.toPrecision(DIGITS));
}
