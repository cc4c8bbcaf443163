import type { Plots, Seconds } from './self-report.js';
import { HISTORY_S } from './history.js';

interface Second {
  readonly answers: number | null;
  readonly median_ms: number | null;
  readonly p99_ms: number | null;
  readonly chosen: number | null;
}

/**
 * Merges the per-second histories of all members. A member's data is retained after it fails, so that plots
 * cover the time before the failure.
 */
export class Timeline {
  /** By member, then by second of this node's clock. */
  readonly #members = new Map<number, Map<number, Second>>();

  /**
   * Merges a member's reported history. Without `chosen`, the responses of a lost member are not estimated.
   */
  add(
    member: number,
    { answers, median_ms, p99_ms, chosen = answers }: Plots & Partial<Seconds>,
    now_ms: number,
  ): void {
    const now_s = Math.floor(now_ms / 1000);
    const known = this.#members.get(member) ?? new Map<number, Second>();
    this.#members.set(member, known);
    for (const second of known.keys()) if (second <= now_s - HISTORY_S) known.delete(second);
    const length = Math.min(answers.length, HISTORY_S);
    for (let ago = 0; ago < length; ago++) {
      const place = answers.length - 1 - ago;
      known.set(now_s - ago, {
        answers: answers[place] ?? null,
        median_ms: median_ms[place] ?? null,
        p99_ms: p99_ms[place] ?? null,
        chosen: chosen[place] ?? null,
      });
    }
  }

  plots(now_ms: number): Plots {
    const now_s = Math.floor(now_ms / 1000);
    const seconds = Array.from({ length: HISTORY_S }, (_, place) => this.#at(now_s - HISTORY_S + 1 + place));
    return {
      answers: seconds.map(({ answers }) => answers),
      median_ms: seconds.map(({ median_ms }) => median_ms),
      p99_ms: seconds.map(({ p99_ms }) => p99_ms),
    };
  }

  #at(second: number): Omit<Second, 'chosen'> {
    const samples = [...this.#members.values()].flatMap((known) => known.get(second) ?? []);
    const busiest = samples.reduce<Second | undefined>(
      (best, one) => ((one.answers ?? 0) > (best?.answers ?? 0) ? one : best),
      undefined,
    );
    if (busiest !== undefined) {
      const answers = samples.reduce((sum, one) => sum + (one.answers ?? 0), 0);
      return { answers, median_ms: busiest.median_ms, p99_ms: busiest.p99_ms };
    }
    // The member that served requests in that second may be down. Estimate the responses from the chosen
    // entries.
    const chosen = samples.flatMap((one) => one.chosen ?? []);
    return { answers: chosen.length === 0 ? null : Math.max(...chosen), median_ms: null, p99_ms: null };
  }
}
