import type { Entry } from '../../core/types/ids.js';

/** A hold that is neither renewed nor released for this long belongs to stalled work, and expires. */
const STALLED_MS = 10 * 60_000;

/** Retains the log from an entry on, and the last snapshot up to that entry. */
export interface Hold {
  /** Reports progress of the work, which postpones the expiry. */
  renew(): void;
  /** Reports that the entries below `entry` are no longer needed. */
  advance(entry: Entry): void;
  /** Ends the hold after `grace_ms`. It cannot be renewed afterwards. */
  release(grace_ms?: number): void;
}

interface Lease {
  entry: Entry;
  until_ms: number;
}

/** The parts of the log that loads, transfers and uploads of snapshots need (spec.md, "Compaction"). */
export class LogHolds {
  readonly #leases = new Set<Lease>();

  constructor(
    private readonly now_ms: () => number,
    private readonly stalled_ms = STALLED_MS,
  ) {}

  add(entry: Entry): Hold {
    const lease: Lease = { entry, until_ms: 0 };
    let is_released = false;
    const hold: Hold = {
      renew: () => {
        if (is_released) return;
        lease.until_ms = this.now_ms() + this.stalled_ms;
        this.#leases.add(lease);
      },
      advance: (next) => {
        if (next > lease.entry) lease.entry = next;
      },
      release: (grace_ms = 0) => {
        is_released = true;
        lease.until_ms = Math.min(lease.until_ms, this.now_ms() + grace_ms);
      },
    };
    hold.renew();
    return hold;
  }

  /** Forgets the holds that have ended, and returns the distinct entries of the others. */
  entries(): Entry[] {
    const now_ms = this.now_ms();
    const entries = new Set<Entry>();
    for (const lease of this.#leases) {
      if (lease.until_ms > now_ms) entries.add(lease.entry);
      else this.#leases.delete(lease);
    }
    return [...entries];
  }
}
