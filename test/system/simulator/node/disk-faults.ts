import type { DiskFault } from '../world/disk-session.js';
import { CALM_DISK, type DiskPlan } from '../world/plan.js';
import type { Random } from '../world/random.js';
import type { World } from '../world/world.js';

/** Factor by which a slow disk prolongs a flush. */
const SLOWNESS = 20;

/** The flush latency and injected faults of one disk. */
export class DiskFaults {
  #plan: DiskPlan;
  /** Flushes that start before this time do not complete before it. */
  #hangs_until_ms = 0;
  #slow_until_ms = 0;
  #fault: DiskFault | undefined;
  /** Callbacks of the flushes in progress. */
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

  /** Fails the next operation of this kind. */
  fail(fault: DiskFault): void {
    this.#fault = fault;
  }

  /** Clears all faults. Hanging flushes complete soon. */
  heal(): void {
    this.#plan = CALM_DISK;
    this.#hangs_until_ms = 0;
    this.#slow_until_ms = 0;
    this.#fault = undefined;
    for (const returns of this.#flushes) this.world.schedule.after(1, returns);
  }

  /** The process that waited for the flushes has died. */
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

  /** The duration of a flush that starts now. */
  #flush_ms(): number {
    const { least_ms, most_ms } = this.#plan;
    const { now_ms } = this.world.schedule;
    const slow = now_ms < this.#slow_until_ms ? SLOWNESS : 1;
    return Math.max(0, this.#hangs_until_ms - now_ms) + this.random.between(least_ms, most_ms) * slow;
  }

  /** The fault for an operation that starts now, if any. */
  fails(kind: 'flush' | 'write'): DiskFault | undefined {
    const fault = this.#fault;
    if (fault === undefined || (fault === 'flush') !== (kind === 'flush')) return undefined;
    this.#fault = undefined;
    this.world.counters.add(`fault: failed ${fault}`);
    return fault;
  }
}
