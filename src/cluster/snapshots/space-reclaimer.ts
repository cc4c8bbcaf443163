/**
 * Decides when snapshots are replaced because the state has shrunk. A deletion
 * adds almost nothing to the log, so a quiet service would otherwise retain the deleted data for months.
 *
 * A managed program reports the size of its files. While a retained snapshot is much larger, the node takes
 * a `replacement`, so two of them free the space. The size of an application's state is known only from a
 * snapshot. After a write, the node therefore takes a `probe`: a snapshot that is discarded unless it is much
 * smaller than the newest. One replacement then frees the space.
 *
 * Invariants:
 *
 * - A replacement needs a net decrease that is larger than its cost, and that has lasted for `SETTLE_MS`
 *   unless space is short. Rewriting or rotating files causes none.
 * - A failure, and a snapshot that is not as small as expected, lengthen the wait for the next attempt.
 * - A node whose two snapshots are at its commit index takes no further one.
 */
import type { Entry } from '../../core/types/ids.js';
import { SEGMENT_BYTES } from '../../journal/segment.js';
import { KEPT_SNAPSHOTS, stateBytes, type StoredSnapshot } from '../../snapshots/snapshots.js';

export type Reclamation = 'probe' | 'replacement';

/** Less is not worth a snapshot. */
const MIN_FREED_BYTES = { usually: 16 * 1024 * 1024, if_short: 4 * 1024 * 1024 };

/** Space is short if less is free than this plus the amount in question. */
const RESERVE_BYTES = 64 * 1024 * 1024;

/**
 * The wait before each of the two snapshots. The log is compacted up to the first when the second is complete,
 * so a member that lags by less than this still catches up from the log.
 */
const SETTLE_MS = 25_000;

/** The time between probes that find no decrease. */
const PROBE_INTERVAL = { first_ms: 60_000, factor: 4, max_ms: 24 * 3_600_000, max_if_short_ms: 600_000 };

/** A probe is a full save, so it waits this many times as long as the last save took, unless space is short. */
const PROBE_WAIT_PER_SAVE = 100;

/** The wait after a failure. A fetch fails until a peer has taken its own snapshot. */
const RETRY = { first_ms: 5_000, factor: 2, max_ms: 600_000 };

const NO_PROBE = { entry: 0, at_ms: -Infinity, interval_ms: 0 };
const NO_FAILURE = { at_ms: -Infinity, wait_ms: 0 };

interface Need {
  readonly work: Reclamation;
  readonly is_short: boolean;
}

export interface SpaceUsage {
  readonly now_ms: number;
  readonly committed: Entry;
  /** Oldest first. */
  readonly snapshots: readonly StoredSnapshot[];
  /** The size of a managed program's files; undefined if it is unknown. */
  readonly file_bytes: number | undefined;
  /** See `overheadBytes`. */
  readonly overhead_bytes: number;
  readonly free_bytes: number;
  /** Whether only a snapshot can show the size of the state. */
  readonly can_probe: boolean;
  /** Whether clients would wait for a probe, as on a single node. It is then taken only if space is short. */
  readonly probe_delays_clients: boolean;
}

/** Whether a state of `bytes` is small enough to be saved in place of the snapshot `before`. */
export function hasShrunk(before: StoredSnapshot, bytes: number): boolean {
  return stateBytes(before) - bytes > Math.max(MIN_FREED_BYTES.if_short, bytes);
}

export class SpaceReclaimer {
  /** The work that has been wanted without interruption, and since when. */
  #wanted: { readonly work: Reclamation; readonly since_ms: number } | undefined;
  /** The last probe that found no decrease, and the usual wait for the next. */
  #probed = NO_PROBE;
  #failed = NO_FAILURE;
  /** See `PROBE_WAIT_PER_SAVE`. */
  #probes_from_ms = -Infinity;

  /** Call every second. Returns the work that is due, whose outcome the caller must report. */
  poll(usage: SpaceUsage): Reclamation | undefined {
    const { now_ms } = usage;
    const need = this.#needOfReplacement(usage) ?? this.#needOfProbe(usage);
    if (need === undefined) {
      this.#wanted = undefined;
      return undefined;
    }
    const { work, is_short } = need;
    if (this.#wanted?.work !== work) this.#wanted = { work, since_ms: now_ms };
    if (now_ms < this.#failed.at_ms + this.#failed.wait_ms) return undefined;
    return is_short || now_ms >= this.#wanted.since_ms + SETTLE_MS ? work : undefined;
  }

  #needOfReplacement(usage: SpaceUsage): Need | undefined {
    const retained = usage.snapshots.slice(-KEPT_SNAPSHOTS);
    const newest = retained.at(-1);
    if (newest === undefined || retained.every(({ entry }) => entry >= usage.committed)) return undefined;
    const bytes = expectedBytes(newest, usage);
    const freed_bytes = Math.max(...retained.map(stateBytes)) - bytes;
    const is_short = usage.free_bytes < freed_bytes + RESERVE_BYTES;
    const min_bytes = is_short ? MIN_FREED_BYTES.if_short : MIN_FREED_BYTES.usually;
    const cost_bytes = Math.min(usage.overhead_bytes, bytes);
    const is_worthwhile = freed_bytes > Math.max(min_bytes, cost_bytes);
    const fits = usage.free_bytes > newest.app_bytes;
    return is_worthwhile && fits ? { work: 'replacement', is_short } : undefined;
  }

  #needOfProbe(usage: SpaceUsage): Need | undefined {
    const newest = usage.snapshots.at(-1);
    if (newest === undefined || !usage.can_probe) return undefined;
    // The probe may be as large as the newest snapshot, and must leave the journal its next segment.
    if (usage.free_bytes < newest.app_bytes + SEGMENT_BYTES) return undefined;
    const { entry, at_ms, interval_ms } = this.#probed;
    const has_writes = usage.committed > Math.max(entry, newest.entry);
    if (!has_writes || stateBytes(newest) < MIN_FREED_BYTES.usually) return undefined;
    const is_short = usage.free_bytes < stateBytes(newest) + RESERVE_BYTES;
    if (usage.probe_delays_clients && !is_short) return undefined;
    if (usage.now_ms < this.#probes_from_ms && !is_short) return undefined;
    const wait_ms = is_short ? Math.min(interval_ms, PROBE_INTERVAL.max_if_short_ms) : interval_ms;
    return usage.now_ms >= at_ms + wait_ms ? { work: 'probe', is_short } : undefined;
  }

  /** The work that `poll` returned for `usage` has added the snapshot `added`. */
  onSnapshot(work: Reclamation, usage: SpaceUsage, added: StoredSnapshot, now_ms: number): void {
    const before = usage.snapshots.at(-1) ?? added;
    const bytes = stateBytes(added);
    if (work === 'probe' && !hasShrunk(before, bytes)) return this.onUnchanged(added.entry, now_ms);
    this.#wanted = undefined;
    if (bytes > expectedBytes(before, usage) + MIN_FREED_BYTES.if_short) return this.onFailure(now_ms);
    this.#probed = NO_PROBE;
    this.#failed = NO_FAILURE;
  }

  /** The application has saved its state, for any purpose. */
  onSaved(began_ms: number, now_ms: number): void {
    this.#probes_from_ms = now_ms + PROBE_WAIT_PER_SAVE * (now_ms - began_ms);
  }

  /** A probe has found no decrease in the entries below `entry`. */
  onUnchanged(entry: Entry, now_ms: number): void {
    this.#probed = { entry, at_ms: now_ms, interval_ms: nextWait(this.#probed.interval_ms, PROBE_INTERVAL) };
    this.#failed = NO_FAILURE;
    this.#wanted = undefined;
  }

  onFailure(now_ms: number): void {
    this.#failed = { at_ms: now_ms, wait_ms: nextWait(this.#failed.wait_ms, RETRY) };
  }
}

/** The size that a snapshot would have now, as far as it is known. */
function expectedBytes(newest: StoredSnapshot, { file_bytes }: SpaceUsage): number {
  return file_bytes === undefined ? stateBytes(newest) : file_bytes + newest.app_bytes;
}

function nextWait(last_ms: number, { first_ms, factor, max_ms }: typeof RETRY): number {
  return Math.min(Math.max(first_ms, factor * last_ms), max_ms);
}
