import type { DiskFault } from '../world/disk-session.js';
import { CALM_DISK, type DiskPlan } from '../world/plan.js';
import type { Random } from '../world/random.js';
import type { World } from '../world/world.js';

/** So many times as long as usual does a flush of a slow disk take. */
const SLOWNESS = 20;

/** How the disk of a machine treats those who use it: how long a flush takes there, and what fails next. */
export class DiskFaults {
  #plan: DiskPlan;
  /** Flushes that begin before this time don't return before it. */
  #hangs_until_ms = 0;
  #slow_until_ms = 0;
  #fault: DiskFault | undefined;
  /** What the flushes under way set off when they return. */
  readonly #flushes = new Set<() => void>();

  constructor(
    private readonly world: World,
    private readonly random: Random,
  ) {
    this.#plan = world.plan.disk;
  }

  hang(for_ms: number): void {
    this.#hangs_until_ms = this.world.schedule.now_ms + for_ms;
  }

  slow(for_ms: number): void {
    this.#slow_until_ms = this.world.schedule.now_ms + for_ms;
  }

  /** The next operation of that kind fails. */
  fail(fault: DiskFault): void {
    this.#fault = fault;
  }

  /** No more trouble; what hangs returns soon. */
  heal(): void {
    this.#plan = CALM_DISK;
    this.#hangs_until_ms = 0;
    this.#slow_until_ms = 0;
    this.#fault = undefined;
    for (const returns of this.#flushes) this.world.schedule.after(1, returns);
  }

  /** Whoever waited for a flush is gone. */
  abandon(): void {
    this.#flushes.clear();
  }

  flush(over: () => void): void {
    const returns = (): void => {
      if (this.#flushes.delete(returns)) over();
    };
    this.#flushes.add(returns);
    this.world.schedule.after(this.#flush_ms(), returns);
  }

  /** How long the flush that begins now takes. */
  #flush_ms(): number {
    const { least_ms, most_ms } = this.#plan;
    const { now_ms } = this.world.schedule;
    const slow = now_ms < this.#slow_until_ms ? SLOWNESS : 1;
    return Math.max(0, this.#hangs_until_ms - now_ms) + this.random.between(least_ms, most_ms) * slow;
  }

  /** What is wrong with an operation that begins now, if anything. */
  fails(kind: 'flush' | 'write'): DiskFault | undefined {
    const fault = this.#fault;
    if (fault === undefined || (fault === 'flush') !== (kind === 'flush')) return undefined;
    this.#fault = undefined;
    this.world.counters.add(`fault: failed ${fault}`);
    return fault;
  }
}
