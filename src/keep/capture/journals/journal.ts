/**
 * One lifetime of a rollback journal or a WAL, from its creation to its deletion, as the events of one
 * inotify queue show it. It decides whether the file lists the pages of the writes to the database that
 * occurred in this time.
 *
 * The usual events are: create, modify, write to the database, close, delete. Two deviations make the list
 * unreliable:
 *
 * - SQLite has reused the file, as with `journal_mode=PERSIST` or after a WAL reset, and overwritten entries
 *   (J4).
 * - No connection has the file open, as after a crash, so the write may come from a program such as `cp`
 *   (J6).
 */
import { closeSync, fstatSync } from 'node:fs';
import type { Work } from '../../common/work.js';
import { tryLease } from '../../fs/file-system.js';
import { listPages, useOf, type JournalSuffix, type PageList } from '../../sqlite/journal-pages.js';
import type { HeldJournal } from './hold.js';

/** The state of a journal at the first write to the database since the last comparison. */
export interface FirstWrite {
  readonly use: string | undefined;
  readonly modifications: number;
  /** Whether it is also the first write of the lifetime. */
  readonly is_initial: boolean;
}

/**
 * The markers of other databases arrive too, so a journal that cannot be opened would collect them without
 * end.
 */
const MAX_MARKERS = 64;

export class Journal {
  readonly suffix: JournalSuffix;
  #fd: number | undefined;
  /**
   * The markers within this lifetime (see hold.ts), and whether each precedes the first write to the
   * database.
   */
  readonly #markers = new Map<number, boolean>();
  #has_writes = false;
  #is_index_deleted = false;
  #modifications = 0;
  #was_closed = false;
  /** A result of `useOf` that is older than every write that is still to be reported. */
  #known_use: string | undefined;
  /** Whether the database was written, and no writer has closed the journal since. */
  awaits_close = false;
  /**
   * Whether the database was written, and this WAL has not been shut down since. SQLite's last connection
   * does that by deleting the wal-index and then closing the WAL.
   */
  awaits_shutdown = false;
  /**
   * The ctime of the database before the first write of this lifetime. Undefined if the journal was opened
   * later.
   */
  ctime_before_writes_ns: bigint | undefined;

  constructor(suffix: JournalSuffix) {
    this.suffix = suffix;
  }

  get is_held(): boolean {
    return this.#fd !== undefined;
  }

  get size(): number {
    return this.#fd === undefined ? 0 : fstatSync(this.#fd).size;
  }

  /** For a deleted journal, this is the time of its deletion. */
  get ctime_ns(): bigint {
    return this.#fd === undefined ? 0n : fstatSync(this.#fd, { bigint: true }).ctimeNs;
  }

  /**
   * The transaction that created a rollback journal has ended with its close. A WAL is shared by all
   * connections.
   */
  get is_abandoned(): boolean {
    return this.suffix === '-journal' && this.#was_closed;
  }

  noteMarker(marker: number): void {
    if (!this.is_held && this.#markers.size < MAX_MARKERS) this.#markers.set(marker, !this.#has_writes);
  }

  /** Takes over the descriptor, and returns true, if it is this journal's first. */
  adopt({ suffix, fd, marker, database_ctime_ns }: HeldJournal): boolean {
    if (this.is_held || suffix !== this.suffix || !this.#markers.has(marker)) return false;
    this.#fd = fd;
    if (this.#markers.get(marker) === true) this.ctime_before_writes_ns = database_ctime_ns;
    return true;
  }

  noteModification(): void {
    this.#modifications++;
  }

  noteClose(): void {
    this.#was_closed = true;
    this.awaits_close = false;
    if (this.#is_index_deleted) this.awaits_shutdown = false;
  }

  /**
   * A first connection may have opened this WAL after a time without any. A ctime from before that time would
   * not show a write within it, so the WAL must be held again (J9). After a reported write, J8 fails instead.
   */
  noteReopening(): void {
    if (!this.#was_closed || this.#has_writes) return;
    this.release();
    this.#markers.clear();
    this.ctime_before_writes_ns = undefined;
  }

  noteIndexDeletion(): void {
    this.#is_index_deleted = true;
  }

  /** The database was written. */
  noteWrite(): FirstWrite {
    const is_initial = !this.#has_writes;
    this.#has_writes = true;
    this.#is_index_deleted = false;
    this.awaits_close = true;
    this.awaits_shutdown = this.suffix === '-wal';
    return { use: this.#known_use, modifications: this.#modifications, is_initial };
  }

  /**
   * The first write of a lifetime replaces the ctime that would reveal an earlier one without an event (J9).
   */
  isHeldInTime({ is_initial }: FirstWrite): boolean {
    return is_initial ? this.ctime_before_writes_ns !== undefined : this.is_held;
  }

  /**
   * Reads the header for later writes. `drain` first reports the earlier ones, which may belong to another
   * use.
   */
  renewUse(drain: () => void): void {
    const use = this.#readUse();
    drain();
    this.#known_use = use;
  }

  #readUse(): string | undefined {
    return this.#fd === undefined ? undefined : useOf(this.#fd, this.suffix);
  }

  /**
   * Returns the pages of the writes from `first` up to this call, or undefined if the journal may have lost
   * some (J4). The journal must not be released meanwhile.
   */
  *list(first: FirstWrite, drain: () => void): Work<PageList | undefined> {
    const use = this.#readUse();
    if (this.#fd === undefined || use === undefined) return undefined;
    const list = yield* listPages(this.#fd, this.suffix, this.size);
    if (this.#readUse() !== use) return undefined;
    if (first.use === use) return list;
    drain();
    return first.modifications === this.#modifications ? list : undefined;
  }

  /**
   * Whether the database was written while no connection had this WAL open. Its events cannot show that yet
   * (J6).
   */
  lacksWriter(drain: () => void): boolean {
    if (this.suffix !== '-wal' || !this.awaits_close) return false;
    if (this.#fd !== undefined && tryLease(this.#fd) === 'writer') return false;
    // The connection may have closed the WAL just now.
    drain();
    return this.awaits_close;
  }

  release(): void {
    const fd = this.#fd;
    this.#fd = undefined;
    if (fd !== undefined) closeSync(fd);
  }
}
