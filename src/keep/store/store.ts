/**
 * A node's copy of the replicated files, built only from the log and its snapshots. The program never opens
 * it. The primary compares the program's directory with it to find changes, and a replica copies from it to
 * its directory. `table` has the names and attributes, and `contents` has the bytes.
 *
 * A transaction can be far larger than a log entry, and its primary can fail before it is complete. It
 * therefore arrives as any number of chunks for `stage` and a final one for `commit`, and must take effect
 * entirely or not at all. For example, a transaction overwrites the first page of an 8 KiB file and appends
 * 1 GiB:
 *
 * 1. `stage` writes the appended bytes to the file on arrival, so that they are written only once. These
 *    *early* records are invisible, because the table still has the size 8 KiB.
 * 2. The first page would destroy committed bytes, so it waits in the spool, as do new sizes and names. These
 *    are the *late* records.
 * 3. `commit` updates the table, and then writes the spooled page.
 *
 * If a new epoch starts before step 3, `begin` truncates the file to 8 KiB and drops the spool.
 *
 * `stage` and `commit` validate their chunk and return a function that does the writing, so that the replica
 * can respond first. The caller must run that function before it uses the store again.
 *
 * Invariants:
 *
 * - Staging changes neither the table nor a byte below a file's committed size (D5).
 * - An invalid chunk causes a ChangesetError on every replica, before any file or the table has changed.
 * - After a commit nothing is staged, each file has the size of its inode, and each inode but the root has a
 *   name.
 */
import { dirname, join } from 'node:path';
import { assertInvariant } from '../../core/state/invariants.js';
import { isAttachmentName } from '../../snapshots/attachments.js';
import { decodeChunk } from './attached-chunks.js';
import { Contents } from './contents.js';
import { expandDelta } from './delta.js';
import { FIRST_FREE_INODE, InodeTable, ROOT, type Inode } from './inode-table.js';
import { invalid, type ChangeRecord, type DataRecord, type InodeRecord, type NameRecord } from './records.js';
import { Spool } from './spool.js';
import { addUnconvertedInodes } from '../legacy/changeset-inodes.js';

/** What a commit has changed. */
export interface Commit {
  readonly names: readonly NameRecord[];
  /** The inodes whose attributes or contents changed, as they were before; undefined for a new one. */
  readonly inodes: ReadonlyMap<number, Readonly<Inode> | undefined>;
  /** The overwritten ranges of each file. All bytes beyond its previous size are new too. */
  readonly overwrites: ReadonlyMap<number, readonly (readonly [start: number, end: number])[]>;
  readonly has_settings: boolean;
}

export class Store {
  readonly table = new InodeTable();
  readonly contents: Contents;
  /** The spool is part of a snapshot, so it names no attachment. */
  readonly spool: Spool;
  /** The node's data directory, which has the attachments. */
  readonly data_dir: string;
  /** The ignore patterns of the primary. */
  ignore: readonly string[] = [];
  /** The total size of the files. */
  bytes = 0;
  /** The inodes with staged bytes. */
  readonly #staged = new Set<number>();

  constructor(directory: string) {
    this.contents = new Contents(directory);
    this.spool = new Spool(join(directory, 'spool'));
    this.data_dir = dirname(directory);
  }

  /** Whether the first transaction has committed. */
  get has_root(): boolean {
    return this.table.get(ROOT) !== undefined;
  }

  /** Forgets everything, before a snapshot is loaded or the log is applied from its start. */
  reset(): void {
    this.contents.forget();
    this.table.clear();
    this.table.next_id = FIRST_FREE_INODE;
    this.#staged.clear();
    this.ignore = [];
    this.bytes = 0;
    this.spool.clear();
  }

  /** Derives the remaining state after the table, the contents and the spool were loaded. */
  loaded(): void {
    for (const [id, { size, version }] of this.contents.all()) {
      const inode = this.table.get(id);
      if (inode !== undefined) inode.version = version;
      if (size !== inode?.size) this.#staged.add(id);
    }
    for (const [id, inode] of this.table.all()) {
      this.bytes += inode.size;
      inode.checksum = this.checksumOf(id);
    }
  }

  /**
   * Returns the checksum of a file's committed bytes. That of its contents includes staged bytes, so the
   * result is undefined while a file still has those with which it was loaded from a snapshot.
   */
  checksumOf(id: number): bigint | undefined {
    const inode = this.table.get(id);
    const content = this.contents.get(id);
    if (content?.is_unverified === true) return undefined;
    return this.contents.sizeOf(id) === inode?.size ? (content?.checksum ?? 0n) : inode?.checksum;
  }

  /**
   * Starts an epoch, which drops the open transaction. `databases` is the number of databases that the first
   * commit may convert (legacy/changeset-inodes.ts).
   */
  begin(databases: number): void {
    this.#dropStaged();
    this.#dropSpool();
    if (this.has_root) return;
    this.contents.sweep();
    this.table.clear();
    this.bytes = addUnconvertedInodes(this, databases);
  }

  #dropStaged(): void {
    for (const id of this.#staged) this.#fit(id);
    this.#staged.clear();
  }

  /** Gives the contents the size that the table has. */
  #fit(id: number): void {
    const inode = this.table.get(id);
    if (inode?.type === 'file') this.contents.truncate(id, inode.size);
    else this.contents.remove(id);
  }

  #dropSpool(): void {
    if (!this.spool.is_empty) this.spool.clear();
  }

  #decode(chunk: string): ChangeRecord[] {
    // Only a log of format 5 has attachments, so the first one shows that this format is in use.
    this.contents.may_extend_objects ||= isAttachmentName(chunk);
    return decodeChunk(chunk, this.data_dir);
  }

  /** Checks a chunk that is not the last of its transaction. Returns a function that applies it. */
  stage(chunk: string): () => undefined {
    const { early, late } = this.#split(this.#decode(chunk));
    return () => {
      for (const { id, offset } of early) {
        assertInvariant(offset >= (this.table.get(id)?.size ?? 0), 'staging changes no committed byte', {
          id,
          offset,
        });
      }
      this.#write(early);
      this.spool.append(late);
    };
  }

  /**
   * Commits a transaction to the table, and returns a function that writes the contents. Throws a
   * ChangesetError, with the store unchanged, if the transaction is invalid.
   */
  commit(chunk: string): () => Commit {
    const { early, late } = this.#split(this.#decode(chunk));
    const records = new Map<number, InodeRecord>();
    const names: NameRecord[] = [];
    let ignore: readonly string[] | undefined;
    for (const record of [...this.spool.metadata(), ...late]) {
      if (record.kind === 'inode') records.set(record.id, record);
      else if (record.kind === 'name') names.push(record);
      else if (record.kind === 'settings') ignore = record.ignore;
    }
    const inodes = new Map([...records.keys()].map((id) => [id, this.table.get(id)]));
    const removed = this.table.commit(records, names);
    this.ignore = ignore ?? this.ignore;
    return () => {
      this.#write(early);
      const overwrites = this.#overwrite(late, inodes);
      this.#dropStaged();
      this.#dropSpool();
      for (const [id, before] of inodes) this.#settle(id, before);
      for (const id of removed) {
        if (!inodes.has(id)) this.bytes -= this.contents.sizeOf(id);
        this.contents.remove(id);
      }
      assertInvariant(this.bytes >= 0, 'the total size of the files is not negative', { bytes: this.bytes });
      return { names, inodes, overwrites, has_settings: ignore !== undefined };
    };
  }

  /** Gives a file that the commit has changed its final size, version and checksum, and updates the total size. */
  #settle(id: number, before: Inode | undefined): void {
    const inode = this.table.get(id);
    this.#fit(id);
    assertInvariant(
      this.contents.sizeOf(id) === (inode?.size ?? 0),
      'a committed file has the size of its inode',
      { id },
    );
    assertInvariant(inode === undefined || inode.links > 0 || id === ROOT, 'a committed inode has a name', {
      id,
    });
    this.bytes += (inode?.size ?? 0) - (before?.size ?? 0);
    if (inode === undefined) return;
    inode.version = this.contents.get(id)?.version ?? 0;
    inode.checksum = this.checksumOf(id);
  }

  /** Writes the spooled data. Data for a file without an inode record in the transaction has no effect. */
  #overwrite(late: readonly ChangeRecord[], inodes: Commit['inodes']): Commit['overwrites'] {
    const overwrites = new Map<number, [number, number][]>();
    for (const record of this.#spooled(late)) {
      if (record.kind !== 'data' || !inodes.has(record.id)) continue;
      const { id, offset, bytes } = record;
      this.contents.write(id, offset, bytes);
      const ranges = overwrites.get(id) ?? [];
      ranges.push([offset, offset + bytes.length]);
      overwrites.set(id, ranges);
    }
    return overwrites;
  }

  *#spooled(last: readonly ChangeRecord[]): Generator<ChangeRecord> {
    yield* this.spool.records();
    yield* last;
  }

  /** Separates the data beyond the committed sizes from the records that must wait for the commit. */
  #split(records: readonly ChangeRecord[]): { early: DataRecord[]; late: ChangeRecord[] } {
    const early: DataRecord[] = [];
    const late: ChangeRecord[] = [];
    for (const encoded of records) {
      const record = encoded.kind === 'delta' ? expandDelta(encoded, this) : encoded;
      const is_reserved = record.kind !== 'settings' && record.id > ROOT && record.id < FIRST_FREE_INODE;
      if (is_reserved && this.table.get(record.id) === undefined) {
        throw invalid('an inode number is reserved');
      }
      if (record.kind !== 'data') {
        late.push(record);
        continue;
      }
      const { id, offset, bytes } = record;
      const inode = this.table.get(id);
      if (id === ROOT || (inode?.type ?? 'file') !== 'file') {
        throw invalid('it writes to a directory or link');
      }
      const committed = Math.min(Math.max(0, (inode?.size ?? 0) - offset), bytes.length);
      if (committed > 0) late.push({ ...record, bytes: bytes.subarray(0, committed) });
      if (committed < bytes.length) {
        early.push({ ...record, offset: offset + committed, bytes: bytes.subarray(committed) });
      }
    }
    return { early, late };
  }

  #write(records: readonly DataRecord[]): void {
    for (const { id, offset, bytes } of records) {
      this.#staged.add(id);
      this.contents.write(id, offset, bytes);
    }
  }
}
