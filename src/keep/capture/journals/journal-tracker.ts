/**
 * Narrows the comparison of a SQLite database whose journal is deleted after each use (D16): a rollback
 * journal, or the WAL of a program that opens a connection per request. Otherwise each commit would cost a
 * comparison of the whole file.
 *
 * SQLite lists a page in its journal before it writes it to the database, and a descriptor that was opened in
 * time keeps that list readable. For example, a commit creates `app.db-journal`, adds pages 1 and 907, writes
 * both to `app.db`, and deletes the journal. The events show that all writes were within the lifetime of that
 * journal, so `changes` returns those two pages. The tracker takes no SQLite lock and changes no file.
 *
 * Invariant: where the database differs from the results of the comparisons so far, one of these holds:
 *
 * - The event of the write has not been processed yet. It will mark the database.
 * - The journals that were alive during the write are in `#written`, or are being read.
 * - `#unread` includes the place.
 * - `#failure` or `#cause` is set, so the next comparison is a full one.
 *
 * A write moves down this list, and only a finished comparison removes it. J1 to J9 are the rules in
 * docs/design/capture.md, which has the proof.
 */
import { fstatSync } from 'node:fs';
import type { Work } from '../../common/work.js';
import { hasNoWriter } from '../../fs/file-system.js';
import { IN } from '../../fs/inotify.js';
import { readAt, stampOf } from '../../fs/paths.js';
import { MAGIC } from '../../sqlite/database-file.js';
import type { JournalSuffix } from '../../sqlite/journal-pages.js';
import { isDatabaseLocked } from '../../sqlite/locks.js';
import type { Extent } from './wal-tracker.js';
import { ChangedRanges } from './changed-ranges.js';
import type { HeldJournal } from './hold.js';
import { Journal, type FirstWrite } from './journal.js';

/** The reasons for a full comparison of a database. */
export const FULL_CAUSES = {
  first: 'its earlier writes were not tracked',
  unjournaled: 'it was written or truncated without a journal on disk',
  missed: 'its journal could not be opened in time, or was used without a lock',
  reused: 'its journal was emptied or reused',
  abandoned: 'it was written while its journal was not in use, or had been used before',
  unreported: 'it may have changed without a write event',
  undated:
    'its file system, like ZFS, does not record when a journal is deleted, so a change without a write event cannot be ruled out',
  large: 'its journals are too large or too many',
  format: 'it has reserved bytes in its pages, or several hard links',
  error: 'its journals cannot be watched or read',
} as const;
export type FullCause = keyof typeof FULL_CAUSES;

/** Limits the descriptors of one database. */
const MAX_JOURNALS = 128;
/**
 * Journals are read up to this share of the database, beyond which a full comparison is about as fast. The
 * minimum admits a WAL at its default checkpoint size, and the maximum limits memory.
 */
const JOURNAL_BYTES = { share: 1 / 8, min: 8 * 2 ** 20, max: 64 * 2 ** 20 };
/** Limits the memory for a list, since one freelist trunk adds many pages. */
const MAX_BLOCKS = 2 ** 18;

const HEADER = { reserved_bytes: 20, change_counter: 24, end: 28 } as const;

/** The state of the database file at one moment. */
interface Sample {
  readonly stamp: string;
  readonly ctime_ns: bigint;
  readonly size: number;
  readonly change_counter: number;
  /** Reserved bytes indicate encryption, which hides the freelist. Another name would have other journals. */
  readonly is_plain: boolean;
}

export interface TrackerOptions {
  /** Delivers the queued events and the held journals to this tracker. */
  readonly drain: () => void;
  /** Makes the capture compare the database again. */
  readonly mark: () => void;
}

export class JournalTracker {
  readonly #options: TrackerOptions;
  /** Every journal that may have a descriptor, and those of them that have not been deleted. */
  readonly #journals = new Set<Journal>();
  readonly #live = new Map<JournalSuffix, Journal>();
  /** The journals with writes since the last call of `changes`, and those that a running call reads. */
  #written = new Map<Journal, FirstWrite>();
  #reading = new Map<Journal, FirstWrite>();
  /** A rule that has failed since the last result of `changes`. */
  #failure: FullCause | undefined = 'first';
  /** The results of `changes` whose comparison has not finished. */
  #unread = new ChangedRanges(0);
  #cause: FullCause | undefined;
  /** The database after the last call of `changes` had collected the writes. */
  #sample: Sample | undefined;
  /** Whether the database has changed without an event, and has had a writer at each comparison since. */
  #has_unreported_writer = false;
  /** Whether the last result of `changes` was an extent. */
  is_narrowing = false;
  /** Whether a journal with writes has been deleted. Only then is it urgent to open new ones. */
  has_short_journals = false;

  constructor(options: TrackerOptions) {
    this.#options = options;
  }

  /** The live journals that should be opened. */
  get unheld(): JournalSuffix[] {
    return [...this.#live.values()].filter(({ is_held }) => !is_held).map(({ suffix }) => suffix);
  }

  /** Whether no later event can invalidate a comparison that has finished. */
  get is_idle(): boolean {
    return this.#journals.size === 0;
  }

  /** Makes the next comparison a full one. */
  fail(cause: FullCause): void {
    this.#failure ??= cause;
    this.#written.clear();
    this.#releaseUnneeded();
  }

  /** As `fail`, for an event that also refutes the last comparison, and may be the last one. */
  revoke(cause: FullCause): void {
    if (this.is_narrowing && this.#failure === undefined) this.#options.mark();
    this.fail(cause);
  }

  /** An event of the database's inode. */
  noteDatabaseEvent(mask: number): void {
    // The event of a truncation can have `IN.attrib` too.
    if ((mask & IN.modify) !== 0) this.#noteWrite();
    // A connection closes its WAL before its database, so this writer was no connection (J6).
    else if (this.#live.get('-wal')?.awaits_close === true) this.revoke('abandoned');
  }

  #noteWrite(): void {
    // The tree's queue may have received this event earlier, and a comparison may have consumed that mark.
    this.#options.mark();
    if (this.#live.size === 0) this.fail('unjournaled');
    for (const journal of this.#live.values()) {
      const first = journal.noteWrite();
      if (journal.is_abandoned) this.fail('abandoned');
      if (!this.#written.has(journal)) this.#written.set(journal, first);
    }
    if (this.#written.size > MAX_JOURNALS) this.fail('large');
  }

  /** An event for the name of a journal, other than a rename. */
  noteJournalEvent(suffix: JournalSuffix, mask: number): void {
    if ((mask & IN.modify) !== 0) this.#live.get(suffix)?.noteModification();
    else if (mask === IN.close_write) this.#live.get(suffix)?.noteClose();
    else this.#endLifetime(suffix);
    if (mask !== IN.create) return;
    const journal = new Journal(suffix);
    this.#journals.add(journal);
    this.#live.set(suffix, journal);
  }

  /** An event for the name of the wal-index. */
  noteIndexEvent(mask: number): void {
    const wal = this.#live.get('-wal');
    if (mask === IN.delete) wal?.noteIndexDeletion();
    if ((mask & IN.modify) === 0) return;
    wal?.noteReopening();
    if (wal?.awaits_shutdown !== true) return;
    // A first connection truncates the wal-index, so there may have been none when the database was written
    // (J8).
    this.revoke('abandoned');
  }

  #endLifetime(suffix: JournalSuffix): void {
    const journal = this.#live.get(suffix);
    if (journal === undefined) return;
    this.#live.delete(suffix);
    this.has_short_journals ||= this.#written.has(journal);
    // SQLite closes a journal before it deletes it (J6, J8).
    if (journal.awaits_close || journal.awaits_shutdown) this.revoke('abandoned');
    this.#releaseUnneeded();
  }

  noteMarker(marker: number): void {
    for (const journal of this.#live.values()) journal.noteMarker(marker);
  }

  /** Returns false if the descriptor is not needed. Its marker must have been delivered. */
  adopt(held: HeldJournal): boolean {
    return [...this.#journals].some((journal) => journal.adopt(held));
  }

  #releaseUnneeded(): void {
    for (const journal of this.#journals) {
      if (this.#isLive(journal) || this.#written.has(journal) || this.#reading.has(journal)) continue;
      this.#journals.delete(journal);
      journal.release();
    }
  }

  #isLive(journal: Journal): boolean {
    return this.#live.get(journal.suffix) === journal;
  }

  /**
   * A deleted journal occupies disk space while it is held. Call this regularly, because cuts can be blocked.
   */
  limitSpace(): void {
    if (this.#areTooLarge(this.#written)) this.fail('large');
  }

  #areTooLarge(journals: ReadonlyMap<Journal, FirstWrite>): boolean {
    const { share, min, max } = JOURNAL_BYTES;
    const limit = Math.min(max, Math.max(min, share * (this.#sample?.size ?? 0)));
    return [...journals.keys()].reduce((bytes, { size }) => bytes + size, 0) > limit;
  }

  /** Returns the part of the database `fd` to compare now, or the reason to compare it in full. */
  *changes(fd: number): Work<Extent | FullCause> {
    // If the reading fails or is abandoned, the journals that it has taken are lost.
    let cause: FullCause | undefined = 'error';
    try {
      cause = yield* this.#collect(fd);
    } finally {
      this.#cause ??= this.#failure ?? cause;
      this.#failure = undefined;
      this.#reading = new Map();
      this.#releaseUnneeded();
    }
    this.is_narrowing = this.#cause === undefined;
    return this.#cause ?? this.#unread.extent;
  }

  /** The comparison of the last result of `changes` has finished, and has found a file of `size` bytes. */
  compared(size: number): void {
    this.#unread = new ChangedRanges(size);
    this.#cause = undefined;
  }

  /** Adds the pages of the reported writes to `#unread`. Returns the rule that prevents this, if any. */
  *#collect(fd: number): Work<FullCause | undefined> {
    const { drain } = this.#options;
    const previous = this.#sample;
    for (const journal of Array.from(this.#live.values())) journal.renewUse(drain);
    drain();
    this.#reading = this.#written;
    this.#written = new Map();
    const is_writer_gone = this.#has_unreported_writer && hasNoWriter(fd);
    if (is_writer_gone) this.#has_unreported_writer = false;
    const current = sampleOf(fd);
    this.#sample = current;
    // The sample may show writes that followed the collection, so their journals are needed to explain it.
    drain();
    const writes = [...this.#reading, ...this.#written];
    const journals = [...new Set(writes.map(([journal]) => journal))];
    if (!current.is_plain) return 'format';
    if (previous === undefined || (this.#cause ?? this.#failure) !== undefined) return 'first';
    if (writes.some(([journal, first]) => !journal.isHeldInTime(first))) return 'missed';
    if (this.#hasUnreportedWrite(previous, current, journals)) {
      this.#has_unreported_writer = !hasNoWriter(fd);
      return 'unreported';
    }
    // Transactions may have hidden the timestamps of that writer's later changes (J9).
    if (is_writer_gone) return 'unreported';
    if (this.#lacksConnection(fd)) return 'abandoned';
    if (this.#areTooLarge(this.#reading)) return 'large';
    for (const [journal, first] of this.#reading) {
      const list = yield* journal.list(first, drain);
      if (list === undefined) return 'reused';
      if (journal.lacksWriter(drain)) return 'abandoned';
      if (this.#unread.blocks + list.pages.size > MAX_BLOCKS) return 'large';
      this.#unread.add(list);
    }
    return undefined;
  }

  /**
   * Whether the database was written beside a WAL that no connection uses, as by a restore after a crash
   * (J8).
   */
  #lacksConnection(fd: number): boolean {
    const wal = this.#live.get('-wal');
    if (wal === undefined || !this.#reading.has(wal) || isDatabaseLocked(fd)) return false;
    // The last connection may have deleted the WAL and released its lock just now.
    this.#options.drain();
    return this.#isLive(wal);
  }

  /**
   * Looks for a write without an event, as through a short memory mapping (J9). `journals` are those with a
   * reported write between the two samples, in the order of these writes.
   */
  #hasUnreportedWrite(previous: Sample, current: Sample, journals: readonly Journal[]): boolean {
    if (journals.length === 0) return previous.stamp !== current.stamp;
    if (this.#hasChangedBetweenJournals(previous, current, journals)) return true;
    // With a WAL, the counter is unrelated to the number of journals.
    if (journals.some(({ suffix }) => suffix === '-wal')) return false;
    const commits = (current.change_counter - previous.change_counter) | 0;
    return commits > journals.length;
  }

  /**
   * From the deletion of one journal to the first write of the next, SQLite does not advance the database's
   * ctime.
   */
  #hasChangedBetweenJournals(previous: Sample, current: Sample, journals: readonly Journal[]): boolean {
    let explained_ns = previous.ctime_ns;
    for (const journal of journals) {
      if ((journal.ctime_before_writes_ns ?? 0n) > explained_ns) return true;
      if (this.#isLive(journal)) return false;
      explained_ns = journal.ctime_ns;
    }
    return current.ctime_ns > explained_ns;
  }

  /** Ends the tracking, for example because events were lost. A running `changes` returns a cause. */
  close(): void {
    this.#live.clear();
    this.fail('first');
  }
}

export function hasSqliteMagic(fd: number): boolean {
  return readAt(fd, Buffer.alloc(MAGIC.length), 0).toString('latin1') === MAGIC;
}

function sampleOf(fd: number): Sample {
  const stats = fstatSync(fd, { bigint: true });
  const header = readAt(fd, Buffer.alloc(HEADER.end), 0);
  const has_magic = header.toString('latin1', 0, MAGIC.length) === MAGIC;
  return {
    stamp: stampOf(stats),
    ctime_ns: stats.ctimeNs,
    size: Number(stats.size),
    change_counter: header.readUInt32BE(HEADER.change_counter),
    is_plain: has_magic && header[HEADER.reserved_bytes] === 0 && stats.nlink === 1n,
  };
}
