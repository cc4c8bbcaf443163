/**
 * Removes the snapshots, journal segments and attachments that are no longer needed (spec.md, "Compaction").
 *
 * The node retains its two newest snapshots and the log from the older one on, so that it can still start if
 * the newest is damaged. With snapshots of the entries 100, 200 and 300, the log begins at 200. If a peer,
 * the application or the backup still needs entry 150, the log begins at 100 until that hold ends.
 *
 * Invariants:
 *
 * - The log is compacted only up to the entry of a complete snapshot. The target is checked again after the
 *   last `await`, because a snapshot may have been found damaged meanwhile.
 * - Holds yield to a lack of disk space, because their work can restart from a newer snapshot, whereas a full
 *   disk stops commits.
 * - A single snapshot suffices only if a transfer needs the space, and the snapshot was read in full and is
 *   intact.
 * - Every step can be repeated, so a failure or a crash only delays the compaction.
 */
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import type { AgentState } from '../../core/state/state.js';
import { isObsolete } from '../../core/types/app-version.js';
import type { Event } from '../../core/types/event.js';
import type { Entry } from '../../core/types/ids.js';
import { unjournaledValues } from '../../driver/attachment-gate.js';
import type { Journal } from '../../journal/journal.js';
import { SEGMENT_BYTES } from '../../journal/segment.js';
import type { AttachmentStore } from '../../snapshots/attachment-store.js';
import { MAX_ATTACHMENT_BYTES } from '../../snapshots/attachments.js';
import {
  KEPT_SNAPSHOTS,
  savedBytes,
  stateBytes,
  type Snapshots,
  type StoredSnapshot,
} from '../../snapshots/snapshots.js';
import type { LogHolds } from './log-holds.js';
import type { SnapshotTransfer } from './snapshot-transfer.js';

/** A follower may have learnt a few more entries by the time that it saves its first snapshot. */
const FIRST_SNAPSHOT_ENTRIES = 8;

/** The space that the next write may need. */
const RESERVE_BYTES = SEGMENT_BYTES + MAX_ATTACHMENT_BYTES;

export interface LogCompactorOptions {
  readonly state: AgentState;
  readonly journal: Pick<Journal, 'bytesSince' | 'compact' | 'first'>;
  readonly attachments?: Pick<AttachmentStore, 'bytesSince' | 'collect' | 'isWithinTransaction'>;
  readonly snapshots: Snapshots;
  readonly holds: LogHolds;
  /** The transfer of the snapshot that this node needs to catch up. */
  readonly transfer?: Pick<SnapshotTransfer, 'lacks_space' | 'status'>;
  /** The first entry that the continuous backup still needs, if any. */
  readonly needed?: () => Entry | undefined;
  /** The entry of the snapshot from which a wrong state would be rebuilt, if that must be retained. */
  readonly verified?: () => Entry | undefined;
  /** Measures the free space in the data directory. Undefined means unlimited. */
  readonly freeBytes: () => Promise<number> | undefined;
  readonly dispatch: (event: Event) => void;
  readonly log: Log;
}

export class LogCompactor {
  readonly #options: LogCompactorOptions;
  /** The free space at the last successful `measure`. */
  free_bytes = Infinity;
  /**
   * The size of the retained log that the newest snapshot already covers, at the last `measure`. Further
   * snapshots release it.
   */
  covered_bytes = 0;
  /** The entry at which a hold stopped the last compaction; undefined if none did. */
  #held_at: Entry | undefined;
  /** The attachments of the entries below this one are deleted. */
  #collected_to = 0;
  #has_failed = false;
  /** The number of snapshots that the last compaction has retained. */
  #retained = 0;
  /**
   * The last snapshot that was read in full to make space for a transfer. If intact, it needs no older one.
   */
  #checked: { readonly snapshot: StoredSnapshot; readonly is_intact: boolean } | undefined;

  constructor(options: LogCompactorOptions) {
    this.#options = options;
  }

  /** The size of the journal and its attachments from `entry` on. */
  bytesSince(entry: Entry): number {
    const { journal, attachments } = this.#options;
    return journal.bytesSince(entry) + (attachments?.bytesSince(entry) ?? 0);
  }

  async measure(): Promise<void> {
    const { freeBytes, snapshots } = this.#options;
    // A failed measurement is no evidence of a full disk or of an empty one, so the last result stays.
    const measured = await freeBytes()?.catch(() => undefined);
    this.free_bytes = measured ?? this.free_bytes;
    const target = this.#target;
    this.covered_bytes = this.bytesSince(target) - this.bytesSince(snapshots.newest?.entry ?? target);
  }

  /**
   * Whether a peer's snapshot might not fit after the next write. It may share nothing with the local ones.
   */
  get is_space_short(): boolean {
    const { snapshots, transfer } = this.#options;
    if (transfer?.lacks_space === true) return true;
    const { bytes = 0, total_bytes = 0 } = transfer?.status ?? {};
    const state_bytes = snapshots.newest === undefined ? 0 : stateBytes(snapshots.newest);
    return this.free_bytes < Math.max(state_bytes, total_bytes - bytes) + RESERVE_BYTES;
  }

  /**
   * The newest snapshot, if a transfer needs the space of everything before it and it is not verified yet.
   */
  get #unchecked(): StoredSnapshot | undefined {
    const { state, snapshots, transfer } = this.#options;
    const { newest } = snapshots;
    if (transfer?.lacks_space !== true || newest === undefined) return undefined;
    const is_in_log = newest.entry > state.learner.first && newest.entry <= state.learner.committed;
    return is_in_log && newest !== this.#checked?.snapshot ? newest : undefined;
  }

  /** Whether `compact` would now remove something that its last run had to leave, or that is surplus since. */
  get is_due(): boolean {
    const held_from = this.#heldFrom(this.#neededEntries());
    if (this.#has_failed || this.#first_attachment > this.#collected_to) return true;
    if (this.#unchecked !== undefined || this.#options.snapshots.is_collection_due) return true;
    // Cutovers, closes and standbys add snapshots without a compaction of their own.
    if (this.#options.snapshots.complete.length > Math.max(KEPT_SNAPSHOTS, this.#retained)) return true;
    if (this.#held_at === undefined) return false;
    return held_from > this.#held_at || !this.#canAfford(held_from);
  }

  /**
   * Compacts the log up to the oldest retained snapshot. The newest two are retained, plus any that are on
   * hold, or only the newest while a transfer lacks space.
   * See `Snapshots.prune` for `collects`. Every step can be repeated, so a failure only sets `is_due`.
   */
  async compact(collects = true): Promise<void> {
    const { state, attachments, log } = this.#options;
    await this.measure();
    try {
      await this.#compactJournal(collects);
      this.#has_failed = false;
    } catch (error) {
      const text = `cannot compact the log: ${describeError(error)}; retrying every second`;
      if (!this.#has_failed) log('warn', 'compaction-failed', text);
      this.#has_failed = true;
    }
    this.#collected_to = this.#first_attachment;
    await attachments?.collect(this.#collected_to, unjournaledValues(state));
    await this.measure();
  }

  async #compactJournal(collects: boolean): Promise<void> {
    const { state, journal, snapshots, dispatch } = this.#options;
    const snapshot = this.#unchecked;
    if (snapshot !== undefined) this.#checked = { snapshot, is_intact: await snapshots.verify(snapshot) };
    const needed = this.#affordableEntries();
    const first = this.#heldFrom(needed);
    this.#held_at = first < this.#target ? first : undefined;
    const anchors = new Set(needed.map((entry) => this.#anchorOf(entry)));
    const pruning = snapshots.prune(first, (entry) => anchors.has(entry), collects);
    // `prune` updates the list at once. A snapshot that arrives while it deletes the files is not counted.
    this.#retained = snapshots.complete.length;
    await pruning;
    const advances = first > state.learner.first;
    // A snapshot may have been found damaged meanwhile, and the log is then its only replacement.
    if (advances && first > this.#target) return;
    if (advances) dispatch({ type: 'compacted', first });
    if (advances || this.#has_failed) await journal.compact(first);
  }

  /** The entry at which the log would start without holds. */
  get #target(): Entry {
    const { state, snapshots } = this.#options;
    const second = snapshots.complete.at(-KEPT_SNAPSHOTS)?.entry ?? 0;
    const older = this.#isFirstSnapshot(second) && !this.is_space_short ? 0 : second;
    const checked = this.#checked;
    const suffices = checked?.is_intact === true && snapshots.usable.includes(checked.snapshot);
    return Math.max(older, suffices ? checked.snapshot.entry : 0, state.learner.first) as Entry;
  }

  /**
   * An application's first snapshot directly follows the name of its version. Compacting up to it would free
   * nothing, and would keep readers from the start of the log.
   */
  #isFirstSnapshot(entry: number): boolean {
    const { config, learner } = this.#options.state;
    const { active_version, first } = learner;
    if (config.has_versions !== true || first > 0 || active_version === undefined) return false;
    return active_version.from === undefined && entry <= active_version.at + FIRST_SNAPSHOT_ENTRIES;
  }

  /** The entries that the holds, the backup and the application need, unless they are already compacted. */
  #neededEntries(): Entry[] {
    const { state, snapshots, holds, needed, verified } = this.#options;
    const entries = holds.entries();
    const for_backup = needed?.();
    if (for_backup !== undefined) entries.push(for_backup);
    const for_rebuild = verified?.();
    if (for_rebuild !== undefined) entries.push(for_rebuild);
    const { active_version } = state.learner;
    // Until there is a later snapshot, the application can restart only from that of its cutover.
    if (active_version?.from !== undefined && isObsolete(active_version, snapshots.newest?.entry ?? 0)) {
      entries.push(active_version.from);
    }
    return entries.filter((entry) => entry >= state.learner.first);
  }

  /**
   * The needed entries for which there is space. If an entry is dropped, the transfer, application or backup
   * that needed it restarts from a newer snapshot.
   */
  #affordableEntries(): Entry[] {
    const needed = this.#neededEntries();
    const affordable = needed.filter((entry) => this.#canAfford(this.#anchorOf(entry)));
    if (affordable.length < needed.length) {
      const text =
        'disk space is short; compacting entries that a snapshot transfer, the application or the backup ' +
        'still needs, which restarts from a newer snapshot. Free disk space on this node';
      this.#options.log('warn', 'compaction-forced', text, { free_bytes: this.free_bytes });
    }
    return affordable;
  }

  /** The log must start at a snapshot, so a hold retains the last one up to its entry. */
  #anchorOf(needed: Entry): Entry {
    const { state, snapshots } = this.#options;
    const anchor = snapshots.complete.findLast(({ entry }) => entry <= needed)?.entry ?? 0;
    return Math.max(anchor, state.learner.first) as Entry;
  }

  #heldFrom(needed: readonly Entry[]): Entry {
    return Math.min(this.#target, ...needed.map((entry) => this.#anchorOf(entry))) as Entry;
  }

  /**
   * Whether there is space to retain the log from `first` on. Beyond the next snapshot, as much must be free
   * as the hold occupies, so that the margin grows with the size of the disk.
   */
  #canAfford(first: Entry): boolean {
    const target = this.#target;
    if (first >= target) return true;
    if (this.#options.transfer?.lacks_space === true) return false;
    const { newest } = this.#options.snapshots;
    const snapshot_bytes = newest === undefined ? 0 : savedBytes(newest);
    const held_bytes = this.bytesSince(first) - this.bytesSince(target);
    return this.free_bytes >= snapshot_bytes + Math.max(RESERVE_BYTES, held_bytes);
  }

  /** The first entry whose attachment is retained. */
  get #first_attachment(): number {
    const { state, journal } = this.#options;
    const { app, answered } = state.clients.answers;
    // The application may still read entries that it received before a peer's snapshot replaced them.
    const is_read = app === 'attached' && answered < journal.first;
    return is_read && this.#canAfford(answered) ? answered : journal.first;
  }
}
