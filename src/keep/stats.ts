/**
 * Counters and latencies of the managed program, for status output and metrics. The time that output waits in the
 * output gate is recorded twice: since the node started, and in two rotating windows for the recent quantiles.
 * `problem` is the last logged reason why the program is not running, and each start clears it.
 */
import { Durations } from '../common/durations.js';
import type { Log } from '../common/logging.js';
import type { HeldBack, ProgramReport } from '../cluster/members/program-status.js';
import { replicaBytes } from './legacy/changeset-replica.js';
import { forStatus } from './program/for-status.js';

/** The recent latencies cover between one and two such windows. */
const WINDOW_MS = 60_000;

const P50 = 0.5;
const P99 = 0.99;

/** The log codes that explain why the program is not running. */
const PROBLEMS = new Set(['keep-waits', 'keep-sends', 'keep-ended', 'keep-failed', 'keep-lost']);

export class Stats {
  /** Writes to the node's log, and updates `problem`. */
  readonly log: Log;
  /** The last logged reason why the program is not running. */
  problem: string | undefined;
  #starts = 0;
  readonly #held_back = new Durations();
  #windows: readonly [previous: Durations, current: Durations] = [new Durations(), new Durations()];
  #window_ms = performance.now();

  constructor(log: Log) {
    this.log = (level, code, text, ...more) => {
      if (PROBLEMS.has(code)) this.problem = text;
      log(level, code, text, ...more);
    };
  }

  started(): void {
    this.#starts++;
    this.problem = undefined;
  }

  /** Records how long output waited in the output gate. */
  released(waited_ms: number): void {
    this.#rotate();
    this.#held_back.note(waited_ms);
    this.#windows[1].note(waited_ms);
  }

  #rotate(): void {
    const now_ms = performance.now();
    const elapsed = Math.floor((now_ms - this.#window_ms) / WINDOW_MS);
    if (elapsed === 0) return;
    this.#window_ms = now_ms;
    this.#windows = [elapsed === 1 ? this.#windows[1] : new Durations(), new Durations()];
  }

  get #recent(): HeldBack | null {
    this.#rotate();
    const recent = new Durations();
    for (const window of this.#windows) recent.add(window);
    const p50_ms = recent.quantile_ms(P50);
    const p99_ms = recent.quantile_ms(P99);
    return p50_ms === null || p99_ms === null ? null : { p50_ms: rounded(p50_ms), p99_ms: rounded(p99_ms) };
  }

  /** `replica_dir` is the directory of this node's replica. */
  report(
    about: Omit<ProgramReport, 'bytes' | 'starts' | 'held_back' | 'lately' | 'problem'>,
    replica_dir: string,
  ): ProgramReport {
    return {
      ...about,
      bytes: forStatus(() => replicaBytes(replica_dir), 0),
      starts: this.#starts,
      held_back: this.#held_back,
      lately: this.#recent,
      problem: this.problem,
    };
  }
}

function rounded(ms: number): number {
  return Number(ms.toPrecision(2));
}
