import type { NodeEvent } from './node-event.js';

/** More than the status page shows. Older events are dropped. */
const MAX_EVENTS = 40;

/** A not-ready state is recorded only if it lasts longer than an election. */
const LASTING_TICKS = 3;

/** A flush counts as slow from this fraction of the leader timeout. */
export const SLOW_FLUSH_SHARE = 0.5;

/** Minimum interval between slow-disk events, in seconds. */
const QUIET_TICKS = 60;

/** A node's state, sampled once per second. */
export interface NodeSample {
  /** Why the node is not ready; undefined if it is. */
  readonly reason: string | undefined;
  /** Reachability of the other members, by ID; undefined unless this node leads. */
  readonly others: ReadonlyMap<number, boolean> | undefined;
  /**
   * The time since the last contact with a member. Its loss is dated then, so that it precedes the failover.
   */
  readonly idleOf?: (member: number) => number | undefined;
  /** The slowest flush of this second, and the threshold for a slow flush. */
  readonly flush_ms: number;
  readonly slow_ms: number;
}

/** A node's recent events, for the status page. */
export class EventLog {
  readonly #now_ms: () => number;
  readonly #events: { readonly at_ms: number; readonly event: NodeEvent }[] = [];
  #others: ReadonlyMap<number, boolean> = new Map();
  #not_ready_ticks = 0;
  #has_served = false;
  #quiet_ticks = 0;

  constructor(now_ms: () => number) {
    this.#now_ms = now_ms;
  }

  note(event: NodeEvent, ago_ms = 0): void {
    this.#events.push({ at_ms: this.#now_ms() - ago_ms, event });
    if (this.#events.length > MAX_EVENTS) this.#events.shift();
  }

  /** Records the changes since the previous sample. */
  poll({ reason, others, idleOf, flush_ms, slow_ms }: NodeSample): void {
    this.#trackReadiness(reason, others !== undefined);
    for (const [member, is_present] of others ?? []) {
      const was_present = this.#others.get(member) ?? true;
      if (is_present && !was_present) this.note({ kind: 'heard', member });
      if (was_present && !is_present) this.note({ kind: 'silent', member }, idleOf?.(member));
    }
    // Only the leader reports reachability; after a step-down the next leader does.
    this.#others = others ?? new Map();
    this.#quiet_ticks--;
    if (flush_ms < slow_ms || this.#quiet_ticks > 0) return;
    this.#quiet_ticks = QUIET_TICKS;
    this.#recordSlowDisk(Math.round(flush_ms));
  }

  /** Merges consecutive slow-disk events, so that they do not evict other events. */
  #recordSlowDisk(flush_ms: number): void {
    const last = this.#events.at(-1)?.event;
    if (last?.kind !== 'slow-disk') return this.note({ kind: 'slow-disk', flush_ms });
    this.#events.pop();
    const times = (last.times ?? 1) + 1;
    this.note({ kind: 'slow-disk', flush_ms: Math.max(flush_ms, last.flush_ms), times });
  }

  /**
   * Only the leader records that it is not ready, because that affects all nodes. The initial not-ready state
   * after startup is ignored.
   */
  #trackReadiness(reason: string | undefined, leads: boolean): void {
    if (!leads) this.#not_ready_ticks = 0;
    if (reason === undefined) {
      if (this.#not_ready_ticks >= LASTING_TICKS && this.#has_served) this.note({ kind: 'serves' });
      this.#not_ready_ticks = 0;
      this.#has_served = true;
    } else if (leads) {
      this.#not_ready_ticks++;
      if (this.#not_ready_ticks === LASTING_TICKS && this.#has_served) {
        this.note({ kind: 'hindered', text: reason });
      }
    }
  }

  get events(): (NodeEvent & { readonly ago_ms: number })[] {
    const now_ms = this.#now_ms();
    return this.#events.map(({ at_ms, event }) => ({ ...event, ago_ms: Math.round(now_ms - at_ms) }));
  }
}
