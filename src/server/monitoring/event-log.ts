import type { NodeEvent } from './cluster-view.js';

/** More than a page shows; a node that comes and goes forgets the oldest. */
const MAX_EVENTS = 40;

/** An obstacle that lasts longer than an election is worth a line. */
const LASTING_TICKS = 3;

/** A flush that takes such a part of the leader timeout leaves little for all that waits for it. */
export const SLOW_FLUSH_SHARE = 0.5;

/** A slow disk stays slow: one line in so many seconds is enough. */
const QUIET_TICKS = 60;

/** How a node is, once a second. */
export interface NodeSample {
  /** Why a request would not be answered here; undefined: it would. */
  readonly reason: string | undefined;
  /** The other members, if this node leads: those that are there, and those that aren't. */
  readonly others: ReadonlyMap<number, boolean> | undefined;
  /** The slowest flush of this second, and what is too slow. */
  readonly flush_ms: number;
  readonly slow_ms: number;
}

/** What has happened to a node of late, for people. */
export class EventLog {
  readonly #now_ms: () => number;
  readonly #events: { readonly at_ms: number; readonly happening: NodeEvent }[] = [];
  #others: ReadonlyMap<number, boolean> = new Map();
  #not_ready_ticks = 0;
  #has_served = false;
  #quiet_ticks = 0;

  constructor(now_ms: () => number) {
    this.#now_ms = now_ms;
  }

  note(happening: NodeEvent): void {
    this.#events.push({ at_ms: this.#now_ms(), happening });
    if (this.#events.length > MAX_EVENTS) this.#events.shift();
  }

  /** Notes what has changed since it was last asked to look. */
  poll({ reason, others, flush_ms, slow_ms }: NodeSample): void {
    this.#trackReadiness(reason, others !== undefined);
    for (const [member, isThere] of others ?? []) {
      const wasThere = this.#others.get(member) ?? true;
      if (wasThere !== isThere) this.note({ kind: isThere ? 'heard' : 'silent', member });
    }
    // The next leader has seen the same, and tells what follows.
    this.#others = others ?? new Map();
    this.#quiet_ticks--;
    if (flush_ms < slow_ms || this.#quiet_ticks > 0) return;
    this.#quiet_ticks = QUIET_TICKS;
    this.#recordSlowDisk(Math.round(flush_ms));
  }

  /** A disk that stays slow is one event as long as nothing else happens, so it doesn't push others out. */
  #recordSlowDisk(flush_ms: number): void {
    const last = this.#events.at(-1)?.happening;
    if (last?.kind !== 'slow-disk') return this.note({ kind: 'slow-disk', flush_ms });
    this.#events.pop();
    const times = (last.times ?? 1) + 1;
    this.note({ kind: 'slow-disk', flush_ms: Math.max(flush_ms, last.flush_ms), times });
  }

  /** An obstacle of the leader is one for all, so the leader alone tells it. A node that starts isn't ready, which is no news. */
  #trackReadiness(reason: string | undefined, leads: boolean): void {
    if (!leads) this.#not_ready_ticks = 0;
    if (reason === undefined) {
      if (this.#not_ready_ticks >= LASTING_TICKS && this.#has_served) this.note({ kind: 'serves' });
      this.#not_ready_ticks = 0;
      this.#has_served = true;
    } else if (leads && ++this.#not_ready_ticks === LASTING_TICKS && this.#has_served)
      this.note({ kind: 'hindered', text: reason });
  }

  get events(): (NodeEvent & { readonly ago_ms: number })[] {
    const now_ms = this.#now_ms();
    return this.#events.map(({ at_ms, happening }) => ({ ...happening, ago_ms: Math.round(now_ms - at_ms) }));
  }
}
