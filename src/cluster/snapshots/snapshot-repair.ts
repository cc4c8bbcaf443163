import { entry as entryOf, type Entry } from '../../core/types/ids.js';
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import type { ObjectFault } from '../../snapshots/object-reader.js';
import { objectName } from '../../snapshots/objects.js';
import type { ObjectFetch } from '../../snapshots/snapshot-objects.js';
import type { Snapshots } from '../../snapshots/snapshots.js';

/** Requests for objects that this node lacks are normal, so they cause a check at most this often. */
const CHECK_INTERVAL_MS = 10_000;

export interface SnapshotRepairOptions {
  readonly snapshots: Snapshots;
  readonly fetch: ObjectFetch;
  /** Fetches a snapshot of entry `least` or later from a peer. */
  readonly copy: (least: Entry) => Promise<void>;
  /** The first entry of the local log. */
  readonly first: () => Entry;
  /** Restarts the application from a snapshot. */
  readonly reload: () => void;
  readonly now_ms: () => number;
  readonly log: Log;
}

/** Replaces damaged and missing snapshot data with that of peers (spec.md, "Damaged state"). */
export class SnapshotRepair {
  /** Repairs run one at a time. */
  #running: Promise<void> = Promise.resolve();
  /** Whether the contents of all objects must be verified before the next load. */
  #is_suspect = false;
  /** The newest snapshot when the application last reported damage, and how often it has since. */
  #damage: { readonly entry: Entry | undefined; readonly count: number } | undefined;
  #checked_ms = -Infinity;

  constructor(private readonly options: SnapshotRepairOptions) {}

  /** Call when the application has failed to load a snapshot. */
  suspect(): void {
    this.#is_suspect = true;
  }

  /** Call when the application has reported that its state is damaged. */
  damaged(): void {
    const entry = this.options.snapshots.newest?.entry;
    const before = this.#damage !== undefined && this.#damage.entry === entry ? this.#damage.count : 0;
    this.#damage = { entry, count: before + 1 };
    this.suspect();
  }

  /** Call when an object could not be sent to a peer. */
  failedToSend({ object, is_missing }: ObjectFault): void {
    const { snapshots, fetch, reload, now_ms } = this.options;
    if (is_missing && now_ms() - this.#checked_ms < CHECK_INTERVAL_MS) return;
    this.#checked_ms = now_ms();
    void this.#run(async () => {
      const faults = is_missing ? [] : await snapshots.objects.verify([objectName(object)], fetch.signal);
      // The application's state may contain a hard link to the damaged file.
      if (faults.some((fault) => !fault.is_missing)) reload();
      await snapshots.repair(fetch, false);
    });
  }

  /** Makes a snapshot loadable if possible. Resolves at once if there is nothing to check. */
  async beforeLoad(): Promise<void> {
    const { snapshots, fetch, first, copy } = this.options;
    if (!snapshots.has_objects && this.#damage === undefined) return;
    await this.#run(async () => {
      const is_thorough = this.#is_suspect;
      await snapshots.repair(fetch, is_thorough);
      if (is_thorough) this.#is_suspect = false;
      const newest = snapshots.newest?.entry;
      if ((newest ?? 0) < first()) return copy(first());
      // The local snapshot and the log have led to damage again, so only a later snapshot can help.
      if (this.#damage !== undefined && this.#damage.entry === newest && this.#damage.count > 1) {
        await copy(entryOf((newest ?? 0) + 1));
      }
    });
  }

  #run(repair: () => Promise<void>): Promise<void> {
    const { fetch, log } = this.options;
    this.#running = this.#running.then(repair).catch((error: unknown) => {
      if (fetch.signal?.aborted !== true) {
        log('warn', 'snapshot-failed', `cannot repair the snapshots from a peer: ${describeError(error)}`);
      }
    });
    return this.#running;
  }

  /** Resolves when no repair is running. */
  async settled(): Promise<void> {
    await this.#running;
  }
}
