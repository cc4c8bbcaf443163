import type { Log } from '../common/logging.js';
import { Durations } from '../common/durations.js';
import type { HeldBack, ProgramReport } from '../server/members/program-status.js';
import { replicaBytes } from './replica/replica.js';

/** What was held back is told of the last one to two of these. */
const LATELY_MS = 60_000;

const MEDIAN = 0.5;
const NEARLY_ALL = 0.99;

/** Lines that say why the program doesn't run. */
const PROBLEMS = new Set(['keep-waits', 'keep-sends', 'keep-ended', 'keep-failed', 'keep-lost']);

/** Counts and remembers what people want to know of a kept program. */
export class Stats {
  /** Writes to the node's log, and remembers what keeps the program from running. */
  readonly log: Log;
  #starts = 0;
  #problem: string | undefined;
  readonly #held_back = new Durations();
  #lately: readonly [before: Durations, now: Durations] = [new Durations(), new Durations()];
  #turned_ms = performance.now();

  constructor(log: Log) {
    this.log = (level, code, text, ...more) => {
      if (PROBLEMS.has(code)) this.#problem = text;
      log(level, code, text, ...more);
    };
  }

  started(): void {
    this.#starts++;
    this.#problem = undefined;
  }

  /** Something that the program said has waited for so long. */
  leaves(waited_ms: number): void {
    this.#turn();
    this.#held_back.note(waited_ms);
    this.#lately[1].note(waited_ms);
  }

  #turn(): void {
    const now_ms = performance.now();
    const turns = Math.floor((now_ms - this.#turned_ms) / LATELY_MS);
    if (turns === 0) return;
    this.#turned_ms = now_ms;
    this.#lately = [turns === 1 ? this.#lately[1] : new Durations(), new Durations()];
  }

  get #heldBack(): HeldBack | null {
    this.#turn();
    const lately = new Durations();
    for (const part of this.#lately) lately.add(part);
    const [p50_ms, p99_ms] = [lately.quantile_ms(MEDIAN), lately.quantile_ms(NEARLY_ALL)];
    return p50_ms === null || p99_ms === null ? null : { p50_ms: rounded(p50_ms), p99_ms: rounded(p99_ms) };
  }

  /** `folder`: where this node's copy lies. */
  report(
    about: Pick<ProgramReport, 'program' | 'file' | 'epoch' | 'wal_bytes' | 'unkept'>,
    folder: string,
  ): ProgramReport {
    const bytes = replicaBytes(folder);
    const { program, file, epoch, wal_bytes, unkept } = about;
    return {
      ...{ program, file, epoch, wal_bytes, unkept, bytes },
      starts: this.#starts,
      held_back: this.#held_back,
      lately: this.#heldBack,
      problem: this.#problem,
    };
  }
}

function rounded(ms: number): number {
  return Number(ms.toPrecision(2));
}
