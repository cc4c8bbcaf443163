import { dirname, join } from 'node:path';
import { assertInvariant } from '../../core/state/invariants.js';
import { isAttachmentName } from '../../snapshots/attachments.js';
import { decodeChunk } from './attached-chunks.js';
import { Contents } from './contents.js';
import { expandDelta } from './delta.js';
import { databaseInode, FIRST_FREE_INODE, InodeTable, ROOT, type Inode } from './inode-table.js';
import {
  decodeRecords,
  encodeRecords,
  invalid,
  type ChangeRecord,
  type DataRecord,
  type InodeRecord,
  type NameRecord,
} from './records.js';
import { Spool } from './spool.js';

/** What a commit has changed. */
export interface Commit {
  readonly names: readonly NameRecord[];
  /** The inodes whose attributes or contents changed, as they were before; undefined for a new one. */
  readonly inodes: ReadonlyMap<number, Readonly<Inode> | undefined>;
  /** The overwritten ranges of each file. All bytes beyond its previous size are new too. */
  readonly overwrites: ReadonlyMap<number, readonly (readonly [start: number, end: number])[]>;
  readonly has_settings: boolean;
}

/**
 * A node's copy of the replicated data. A transaction consists of any number of staged chunks and a final
 * one. Bytes beyond a file's committed size are written on arrival, because nothing reads them yet. All other
 * records are spooled, and take effect with the final chunk (D5).
 */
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
    for (const [, { size }] of this.table.all()) this.bytes += size;
  }

  /**
   * Starts an epoch, which drops the open transaction. Before the first commit, the first `databases`
   * databases of `--keep FILE` become inodes that the transaction can name.
   */
  begin(databases: number): void {
    this.#dropStaged();
    this.#dropSpool();
    if (this.has_root) return;
    this.contents.sweep();
    this.table.clear();
    this.bytes = 0;
    for (let file = 0; file < databases; file++) {
      const id = databaseInode(file);
      const content = this.contents.get(id);
      const size = content?.size ?? 0;
      // The snapshots of `--keep FILE` have no versions, so until now they differ between replicas.
      if (content !== undefined) content.version = this.contents.entry;
      this.table.set(id, { type: 'file', mode: 0o600, size, mtime_ms: 0, target: '' });
      this.bytes += size;
    }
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
    // Only a log of format 5 has attachments.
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
      for (const spooled of encodeRecords(late)) this.spool.append(spooled);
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
    for (const record of this.#spooled(late)) {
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
    if (inode !== undefined) inode.version = this.contents.get(id)?.version ?? 0;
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
    for (const chunk of this.spool.chunks()) yield* decodeRecords(chunk);
    yield* last;
  }

  /** Separates the data beyond the committed sizes from the records that must wait for the commit. */
  #split(records: readonly ChangeRecord[]): { early: DataRecord[]; late: ChangeRecord[] } {
    const [early, late]: [DataRecord[], ChangeRecord[]] = [[], []];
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
