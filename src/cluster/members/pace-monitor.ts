/**
 * Determines whether this machine completes durable writes fast enough for a leader (spec.md, "Slow
 * machines"). The other voters compare the result with their own (`isolation.ts`).
 *
 * Normally this only times the flushes that the node makes anyway. One that takes half a leader timeout
 * starts a check: test writes to the same volume, repeated until they are fast again. The time includes the
 * event loop, so a machine that lacks CPU time or memory fails the check like one with a slow disk.
 *
 * A machine may be slow because of a large write, which every voter has to store. That must not demote the
 * replica of a pair, or mark a node as faulty. Time in which the node's own processes do much work is therefore
 * not counted (`work-watch.ts`).
 */
import type { WorkWatch } from '../../process/work-watch.js';
import { SETTLE_MS, type Pace } from './isolation.js';

/**
 * The flushes of one test. A disk that allows a few writes per second would complete a single one at once.
 */
export const FLUSHES_PER_TEST = 4;

/**
 * A flush is slow above the first share of the leader timeout. A fast machine averages less than the second.
 */
const SLOW_SHARE = 1 / 2;
const FAST_SHARE = 1 / 4;

/** The weight of the latest flush in that average. */
const LATEST_WEIGHT = 1 / 8;

/** A machine is slow if it has passed no test for this long, or for four leader timeouts if that is more. */
const MIN_SLOW_MS = 2_500;

/** After another `SETTLE_MS` it may have lost the leadership, and must pass this many tests in a row. */
const RECOVERY_TESTS = 10;

/**
 * By then a failed test is followed by this pause, because the tests compete with the journal for a slow
 * disk.
 */
const RETEST_MS = 10_000;

/** A machine that is always busy may be slow as well. This allows for a long migration. */
const MAX_BUSY_MS = 5 * 60_000;

/** A longer gap between two ticks is a pause of this process. */
const MAX_TICK_MS = 1_000;

export interface PaceMonitorOptions {
  readonly leader_timeout_ms: number;
  /** Writes and flushes `FLUSHES_PER_TEST` times. */
  readonly test: (directory: string) => Promise<void>;
  readonly work: Pick<WorkWatch, 'poll'>;
  readonly now_ms: () => number;
}

/** The tests of one volume, from a slow flush until the recovery. */
interface Check {
  busy_ms: number;
  failed_ms: number;
  passed_tests: number;
  /** When the next test may start; Infinity while one runs. */
  due_ms: number;
}

export type FlushTimer = Pick<PaceMonitor, 'onFlushStart' | 'onFlushEnd'>;

export class PaceMonitor {
  readonly #options: PaceMonitorOptions;
  /** The start of each flush in progress, and the checks, by directory. */
  readonly #flushes = new Map<string, number>();
  readonly #checks = new Map<string, Check>();
  #average_ms = 0;
  #ticked_ms: number;
  pace: Pace = 'fast';

  constructor(options: PaceMonitorOptions) {
    this.#options = options;
    this.#ticked_ms = options.now_ms();
  }

  /** Whether a flush was slow, and no test has been passed since. */
  get is_in_doubt(): boolean {
    return this.#checks.size > 0;
  }

  /** A directory has at most one timed flush at a time. */
  onFlushStart(directory: string): void {
    this.#flushes.set(directory, this.#options.now_ms());
  }

  /** A flush without data may not reach the device, so it can show only that the volume is slow. */
  onFlushEnd(directory: string, has_written = true): void {
    const started_ms = this.#flushes.get(directory);
    if (started_ms === undefined) return;
    this.#flushes.delete(directory);
    const took_ms = this.#options.now_ms() - started_ms;
    if (has_written) this.#addToAverage(took_ms);
    if (took_ms > this.#slow_flush_ms) this.#startCheck(directory);
  }

  /** Call once per greeting interval. */
  tick(): void {
    const now_ms = this.#options.now_ms();
    const elapsed_ms = Math.min(now_ms - this.#ticked_ms, MAX_TICK_MS);
    this.#ticked_ms = now_ms;
    const is_busy = this.#options.work.poll(this.is_in_doubt);
    let failed_ms = 0;
    for (const [directory, check] of this.#checks) {
      if (check.busy_ms < MAX_BUSY_MS && is_busy) check.busy_ms += elapsed_ms;
      else check.failed_ms += elapsed_ms;
      failed_ms = Math.max(failed_ms, check.failed_ms);
      // A test behind a hung flush would only occupy another thread.
      const is_hung = now_ms - (this.#flushes.get(directory) ?? now_ms) > this.#slow_flush_ms;
      if (now_ms >= check.due_ms && !is_hung) void this.#test(directory, check);
    }
    for (const [directory, started_ms] of this.#flushes) {
      if (now_ms - started_ms > this.#slow_flush_ms) this.#startCheck(directory);
    }
    this.pace = this.#paceAfter(failed_ms);
  }

  #paceAfter(failed_ms: number): Pace {
    if (failed_ms >= this.#slow_ms) return 'slow';
    if (failed_ms >= this.#slow_ms / 2) return 'moderate';
    return this.#average_ms < FAST_SHARE * this.#options.leader_timeout_ms ? 'fast' : 'moderate';
  }

  get #slow_flush_ms(): number {
    return SLOW_SHARE * this.#options.leader_timeout_ms;
  }

  get #slow_ms(): number {
    return Math.max(MIN_SLOW_MS, 4 * this.#options.leader_timeout_ms);
  }

  get #lasting_ms(): number {
    return this.#slow_ms + SETTLE_MS;
  }

  /** The limit keeps a single pause from dominating the average. */
  #addToAverage(flush_ms: number): void {
    const limited_ms = Math.min(flush_ms, this.#options.leader_timeout_ms);
    this.#average_ms += LATEST_WEIGHT * (limited_ms - this.#average_ms);
  }

  #startCheck(directory: string): void {
    if (this.#checks.has(directory)) return;
    this.#checks.set(directory, { busy_ms: 0, failed_ms: 0, passed_tests: 0, due_ms: 0 });
  }

  async #test(directory: string, check: Check): Promise<void> {
    const { test, now_ms } = this.#options;
    const started_ms = now_ms();
    check.due_ms = Infinity;
    // Only the duration matters here. The journal and the volume monitor report failed writes.
    await test(directory).catch(() => undefined);
    const flush_ms = (now_ms() - started_ms) / FLUSHES_PER_TEST;
    // The earlier flushes may be outdated, and few others follow while a slow primary holds up the log.
    this.#average_ms = Math.min(flush_ms, this.#options.leader_timeout_ms);
    check.passed_tests = flush_ms > this.#slow_flush_ms ? 0 : check.passed_tests + 1;
    const is_lasting = check.failed_ms >= this.#lasting_ms;
    check.due_ms = is_lasting && check.passed_tests === 0 ? now_ms() + RETEST_MS : 0;
    const needed = is_lasting ? RECOVERY_TESTS : 1;
    if (check.passed_tests >= needed) this.#checks.delete(directory);
  }
}
