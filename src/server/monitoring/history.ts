import type { Seconds } from './cluster-view.js';
import type { Stopwatch } from './stopwatch.js';

/** How far back a node remembers how it was. */
export const HISTORY_S = 300;

/** Digits that a plot can show. */
const DIGITS = 3;

type Second = { readonly [Name in keyof Seconds]: number | null } & { readonly flush_ms: number };

/** What was answered in each of the last seconds, and how quickly. */
export class History {
  readonly #seconds: Second[] = [];
  #answers = 0;
  #chosen: number | undefined;

  /**
   * A second is over. `chosen`: how many entries are known chosen; undefined while the node fetches what it has missed, as that
   * says nothing about how fast the cluster is.
   */
  tick(stopwatch: Stopwatch, chosen: number | undefined): void {
    const { answers, flushing_ms, recent } = stopwatch;
    const grown = chosen === undefined || this.#chosen === undefined ? null : chosen - this.#chosen;
    this.#seconds.push({
      answers: answers - this.#answers,
      median_ms: rounded(recent.whole.quantile_ms(0.5)),
      p99_ms: rounded(recent.whole.quantile_ms(0.99)),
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

  /** The slowest flush of the last seconds, about. */
  slowestFlush_ms(seconds: number): number {
    return rounded(Math.max(0, ...this.#seconds.slice(-seconds).map(({ flush_ms }) => flush_ms))) ?? 0;
  }
}

function rounded(value: number | null): number | null {
  return value === null ? null : Number(value.toPrecision(DIGITS));
}
