/**
 * The recent responses of the program to its clients: their number and delay for each second, and the
 * quantiles of the last minutes. The primary sees the clients of all nodes, so only it has values.
 *
 * There is no timer. A second or a window is completed by the next response or the next read, so an idle node
 * does no work. Memory is bounded by `HISTORY_S`.
 */
import type { HeldBack, TrafficHistory } from '../../../cluster/program/program-status.js';
import { Durations } from '../../../common/durations.js';
import { HISTORY_S } from '../../../server/monitoring/history.js';

/** The recent quantiles cover between one and two such windows. */
const WINDOW_MS = 60_000;

interface Second {
  readonly responses: number;
  readonly delay: HeldBack | null;
}

export class ClientTraffic {
  readonly #now_ms: () => number;
  readonly #delays = new RecentDurations();
  readonly #totals = new RecentDurations();
  /** The completed seconds, oldest first; undefined for one in which the program did not run here. */
  readonly #seconds: (Second | undefined)[] = [];
  /** The second in progress, and the delays of its responses. */
  #current_s: number;
  readonly #current = new Durations();
  #is_running = false;
  #responses = 0;

  constructor(now_ms: () => number) {
    this.#now_ms = now_ms;
    this.#current_s = Math.floor(now_ms() / 1000);
  }

  setRunning(is_running: boolean): void {
    this.#advance(this.#now_ms());
    this.#is_running = is_running;
  }

  note(total_ms: number, delay_ms: number): void {
    const now_ms = this.#now_ms();
    this.#advance(now_ms);
    this.#responses++;
    this.#current.note(delay_ms);
    this.#delays.note(delay_ms, now_ms);
    this.#totals.note(total_ms, now_ms);
  }

  /** The number of responses since the node started. */
  get responses(): number {
    return this.#responses;
  }

  get recent_delay(): HeldBack | null {
    return this.#delays.quantiles(this.#now_ms());
  }

  get recent_total(): HeldBack | null {
    return this.#totals.quantiles(this.#now_ms());
  }

  history(): TrafficHistory {
    this.#advance(this.#now_ms());
    return {
      answers: this.#seconds.map((second) => second?.responses ?? null),
      median_ms: this.#seconds.map((second) => second?.delay?.p50_ms ?? null),
      p99_ms: this.#seconds.map((second) => second?.delay?.p99_ms ?? null),
    };
  }

  #advance(now_ms: number): void {
    const elapsed_s = Math.floor(now_ms / 1000) - this.#current_s;
    if (elapsed_s <= 0) return;
    const idle = this.#is_running ? { responses: 0, delay: null } : undefined;
    const { count: responses } = this.#current;
    this.#seconds.push(responses > 0 ? { responses, delay: quantilesOf(this.#current) } : idle);
    this.#seconds.push(...Array.from({ length: Math.min(elapsed_s - 1, HISTORY_S) }, () => idle));
    this.#seconds.splice(0, Math.max(0, this.#seconds.length - HISTORY_S));
    this.#current.clear();
    this.#current_s += elapsed_s;
  }
}

/** The durations of the current window and the previous one. */
class RecentDurations {
  #previous = new Durations();
  #current = new Durations();
  #window = 0;

  note(duration_ms: number, now_ms: number): void {
    this.#rotate(now_ms);
    this.#current.note(duration_ms);
  }

  quantiles(now_ms: number): HeldBack | null {
    this.#rotate(now_ms);
    if (this.#previous.count === 0) return quantilesOf(this.#current);
    const both = new Durations();
    both.add(this.#previous);
    both.add(this.#current);
    return quantilesOf(both);
  }

  #rotate(now_ms: number): void {
    const window = Math.floor(now_ms / WINDOW_MS);
    if (window === this.#window) return;
    this.#previous = window === this.#window + 1 ? this.#current : new Durations();
    this.#current = new Durations();
    this.#window = window;
  }
}

function quantilesOf(durations: Durations): HeldBack | null {
  const p50_ms = durations.quantile_ms(0.5);
  const p99_ms = durations.quantile_ms(0.99);
  return p50_ms === null || p99_ms === null ? null : { p50_ms: rounded(p50_ms), p99_ms: rounded(p99_ms) };
}

function rounded(ms: number): number {
  return Number(ms.toPrecision(2));
}
