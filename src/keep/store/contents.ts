/**
 * The bytes of the store's files. Each inode has one file, which is named by its number, so no name from the
 * log ever becomes a path here (D9). Nothing is flushed, because a restart rebuilds the store from a snapshot
 * and the log.
 *
 * Checksums. A disk can damage a file silently, but hashing a whole file after each write would be too slow.
 * Its checksum is therefore the XOR of the hashes of its 4 KiB blocks. To overwrite a block, `write` reads
 * it, removes its hash from the checksum, and adds the hash of the new block. If the old block was damaged,
 * the wrong hash is removed, so `verify` still detects the damage after the overwrite (D10).
 *
 * Sharing. A snapshot copies no file, but takes a hard link to it (manifest.ts). A file is in one of three
 * states:
 *
 * - Private: `shared_bytes` is 0, and writes happen in place.
 * - Shared: its first `shared_bytes` belong to a snapshot. A write first calls `unshare`, except that with
 *   `may_extend_objects` it can append in place.
 * - Being copied: `unshare` has put a `LazyCopy` in its place. Reads take each piece from the file that has
 *   it, and writes first copy the pieces that they touch. The rest is copied in the background, and the file
 *   is then private.
 *
 * Invariants:
 *
 * - No byte that belongs to a snapshot ever changes.
 * - Every write and truncation updates the checksum, and the cursor of each verification that has passed the
 *   place.
 * - A file that is missing, too short or unreadable causes a DamagedReplicaError. It never reads as zeros.
 */
import { closeSync, fstatSync, ftruncateSync, mkdirSync, openSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { BLOCK_BYTES, checksumOfBlocks } from '../../common/block-checksum.js';
import { hasCode, isDiskError } from '../../common/errors.js';
import { writeFullySync } from '../../common/file-io.js';
import { changedRuns, nextData, nextRead } from '../../common/holes.js';
import type { Work } from '../common/work.js';
import { databaseInode, FIRST_FREE_INODE } from './inode-table.js';
import { LazyCopy, readExactly, TruncatedFileError } from './lazy-copy.js';
import { changesetFileName } from '../legacy/store-names.js';

/** The local copy of the replicated data differs from what the log produced. */
export class DamagedReplicaError extends Error {
  override readonly name = 'DamagedReplicaError';
}

export interface Content {
  /** The length of the file, which includes staged bytes. */
  size: number;
  /** See block-checksum.ts. If `is_unverified`, the next verification establishes it. */
  checksum: bigint;
  is_unverified?: boolean;
  /** The log entry of the last write. */
  version: number;
  /** How much of the file belongs to snapshots, so that a write there must replace it with a copy. */
  shared_bytes: number;
}

/** A verification in progress: the checksum of the blocks before `offset`. Writes keep it current. */
interface Cursor {
  readonly id: number;
  offset: number;
  checksum: bigint;
}

export const PIECE_BYTES = 256 * 1024;
const MAX_OPEN_FILES = 64;
/** Each lazy copy holds two descriptors. */
const MAX_COPIES = 32;

/** Returns the file with an inode's contents. */
export function contentPath(directory: string, id: number): string {
  if (id >= FIRST_FREE_INODE) return `${directory}/store/${id}`;
  return join(directory, changesetFileName(id - databaseInode(0)));
}

export class Contents {
  readonly #directory: string;
  readonly #contents = new Map<number, Content>();
  /** In the order of their last use. */
  readonly #descriptors = new Map<number, number>();
  readonly #cursors = new Set<Cursor>();
  readonly #piece = Buffer.allocUnsafeSlow(PIECE_BYTES + 2 * BLOCK_BYTES);
  readonly #copies = new Map<number, LazyCopy>();
  #copying: NodeJS.Immediate | undefined;
  /** The log entry that is being applied. */
  entry = 0;
  /**
   * Whether a snapshot object may be a prefix of its file, so that an append needs no copy. Needs format 5.
   */
  may_extend_objects = false;
  /** Called before a file is replaced or removed. */
  beforeUnlink: ((id: number) => void) | undefined;

  constructor(directory: string) {
    this.#directory = directory;
    mkdirSync(join(directory, 'store'), { recursive: true, mode: 0o700 });
  }

  /**
   * Returns the path of a file that the caller can read directly, because any lazy copy is completed first.
   */
  path(id: number): string {
    this.#finishCopy(id);
    return contentPath(this.#directory, id);
  }

  #finishCopy(id: number): void {
    while (this.#copies.has(id)) this.#advance(id);
  }

  get(id: number): Content | undefined {
    return this.#contents.get(id);
  }

  all(): MapIterator<[number, Content]> {
    return this.#contents.entries();
  }

  sizeOf(id: number): number {
    return this.#contents.get(id)?.size ?? 0;
  }

  /** Registers a file that is already at `path(id)`, and has `file_bytes`. */
  adopt(id: number, content: Content, file_bytes = content.size): void {
    this.#contents.set(id, content);
    if (file_bytes > content.size) this.unshare(id);
  }

  /**
   * Returns a descriptor, creating the file if necessary. Only those of reserved inodes stay open
   * indefinitely.
   */
  descriptor(id: number): number {
    this.#finishCopy(id);
    return this.#descriptor(id);
  }

  #descriptor(id: number): number {
    const fd = this.#descriptors.get(id) ?? this.#open(id);
    this.#descriptors.delete(id);
    this.#descriptors.set(id, fd);
    if (this.#descriptors.size > MAX_OPEN_FILES) {
      this.#close([...this.#descriptors.keys()].find((one) => one >= FIRST_FREE_INODE) ?? id);
    }
    return fd;
  }

  #open(id: number): number {
    const path = contentPath(this.#directory, id);
    if (!this.#contents.has(id)) {
      const fd = createAnew(path);
      this.#contents.set(id, { size: 0, checksum: 0n, version: this.entry, shared_bytes: 0 });
      return fd;
    }
    try {
      return openSync(path, 'r+');
    } catch (error) {
      throw hasCode(error, 'ENOENT') ? this.damaged(id, 'it is missing') : error;
    }
  }

  #close(id: number): void {
    const fd = this.#descriptors.get(id);
    // Even a failed close releases the number, which may then belong to another file.
    this.#descriptors.delete(id);
    if (fd !== undefined) closeSync(fd);
  }

  damaged(id: number, reason: string): DamagedReplicaError {
    return new DamagedReplicaError(
      `the replica file ${contentPath(this.#directory, id)} is damaged: ${reason}`,
    );
  }

  /** Fills `buffer` from `offset`, with zeros beyond the end of the file, and returns it. */
  read(id: number, buffer: Buffer, offset: number): Buffer {
    const length = Math.max(0, Math.min(buffer.length, this.sizeOf(id) - offset));
    const copy = this.#copies.get(id);
    try {
      if (copy !== undefined) copy.read(buffer.subarray(0, length), offset);
      else if (length > 0) readExactly(this.#descriptor(id), buffer.subarray(0, length), offset);
    } catch (error) {
      throw this.#readError(id, error);
    }
    return buffer.fill(0, length);
  }

  #readError(id: number, error: unknown): unknown {
    if (error instanceof TruncatedFileError) return this.damaged(id, 'it is truncated');
    if (hasCode(error, 'ENOENT')) return this.damaged(id, 'it is missing');
    return isDiskError(error) ? this.damaged(id, 'it is unreadable') : error;
  }

  /** Returns the first offset from `offset` on that may hold bytes other than zeros, or Infinity. */
  nextData(id: number, offset: number): number {
    if (offset >= this.sizeOf(id)) return Infinity;
    const fd = this.#descriptor(id);
    const next = Math.min(nextData(fd, offset), this.#copies.get(id)?.nextData(offset) ?? Infinity);
    // A missing end must not pass for a hole.
    if (next === Infinity && fstatSync(fd).size < this.sizeOf(id)) throw this.damaged(id, 'it is truncated');
    return next;
  }

  /** Returns the offset of the next read after `bytes`, which were read at `offset`. See `nextRead`. */
  nextRead(id: number, bytes: Buffer, offset: number): number {
    return nextRead(bytes, offset, this.sizeOf(id), (at) => this.nextData(id, at));
  }

  write(id: number, offset: number, bytes: Buffer): void {
    for (let done = 0; done < bytes.length; done += PIECE_BYTES) {
      const at = offset + done;
      const piece = bytes.subarray(done, done + PIECE_BYTES);
      const start = at - (at % BLOCK_BYTES);
      const length = Math.ceil((at + piece.length - start) / BLOCK_BYTES) * BLOCK_BYTES;
      const blocks = this.read(id, this.#piece.subarray(0, length), start);
      // An append may repeat the last bytes of the file, because the capture compares words. Shared bytes
      // that stay the same need no copy of the file.
      const shared = piece.subarray(0, Math.max(0, (this.get(id)?.shared_bytes ?? 0) - at));
      const is_repeated = shared.equals(blocks.subarray(at - start, at - start + shared.length));
      const content = this.#writable(id, is_repeated ? at + shared.length : at);
      this.#fill(id, at, at + piece.length);
      if (start < content.size) this.#toggle(id, content, blocks, start);
      const runs = changedRuns(piece, at, blocks.subarray(at - start));
      piece.copy(blocks, at - start);
      this.#toggle(id, content, blocks, start);
      for (const [from, run] of runs) {
        writeFullySync(this.#descriptor(id), run, from);
        content.size = Math.max(content.size, from + run.length);
      }
      if (content.size < at + piece.length) this.truncate(id, at + piece.length);
    }
  }

  truncate(id: number, size: number): void {
    if (size === this.sizeOf(id)) return;
    this.#descriptor(id);
    const content = this.#contents.get(id) as Content;
    if (size === 0) {
      content.checksum = 0n;
      for (const cursor of this.#cursors) if (cursor.id === id) cursor.checksum = 0n;
    }
    // Remove the blocks that are cut off from the checksum, and add the remainder of the first one again.
    const start = size - (size % BLOCK_BYTES);
    for (let at = start; size > 0 && size < content.size && at < content.size;) {
      const blocks = this.read(id, this.#piece.subarray(0, Math.min(PIECE_BYTES, content.size - at)), at);
      this.#toggle(id, content, blocks, at);
      if (at === start) this.#toggle(id, content, blocks.subarray(0, size - start), at);
      at = this.nextRead(id, blocks, at);
    }
    const kept_bytes = Math.min(size, content.size);
    this.#writable(id, kept_bytes, kept_bytes);
    this.#copies.get(id)?.limit(size);
    ftruncateSync(this.#descriptor(id), size);
    content.size = size;
  }

  /** Adds blocks to the checksums, or removes them. */
  #toggle(id: number, content: Content, blocks: Buffer, offset: number): void {
    content.checksum ^= checksumOfBlocks(blocks, offset);
    for (const cursor of this.#cursors) {
      if (cursor.id === id && cursor.offset > offset) {
        cursor.checksum ^= checksumOfBlocks(blocks.subarray(0, cursor.offset - offset), offset);
      }
    }
  }

  /** Prepares a change from `offset` on, which needs the first `kept_bytes` of the file. */
  #writable(id: number, offset: number, kept_bytes = this.sizeOf(id)): Content {
    this.#descriptor(id);
    const content = this.#contents.get(id) as Content;
    if (content.shared_bytes > (this.may_extend_objects ? offset : 0)) this.unshare(id, kept_bytes);
    content.version = this.entry;
    return content;
  }

  /** Replaces a file with a lazy copy of its first `kept_bytes`. */
  unshare(id: number, kept_bytes = this.sizeOf(id)): void {
    const content = this.#contents.get(id) as Content;
    this.beforeUnlink?.(id);
    const [oldest] = this.#copies.keys();
    if (oldest !== undefined && this.#copies.size >= MAX_COPIES) this.#finishCopy(oldest);
    this.#close(id);
    try {
      const copy = LazyCopy.start(this.path(id), kept_bytes);
      content.shared_bytes = 0;
      if (copy === undefined) return;
      this.#copies.set(id, copy);
    } catch (error) {
      throw this.#readError(id, error);
    }
    this.#advance(id);
    this.#copyInBackground();
  }

  #fill(id: number, start: number, end: number): void {
    try {
      this.#copies.get(id)?.fill(start, end);
    } catch (error) {
      throw this.#readError(id, error);
    }
  }

  #advance(id: number): void {
    try {
      if (this.#copies.get(id)?.advance() === true) this.#endCopy(id);
    } catch (error) {
      throw this.#readError(id, error);
    }
  }

  #endCopy(id: number): void {
    const copy = this.#copies.get(id);
    this.#copies.delete(id);
    copy?.close();
  }

  #copyInBackground(): void {
    const [id] = this.#copies.keys();
    if (id === undefined) return;
    this.#copying ??= setImmediate(() => {
      this.#copying = undefined;
      try {
        this.#advance(id);
        this.#copyInBackground();
      } catch {
        // A piece counts as copied only after its write, so the next snapshot can repeat the step, and
        // reports the error.
      }
    });
  }

  *finishCopies(): Work {
    for (const id of this.#copies.keys()) {
      while (this.#copies.has(id)) {
        this.#advance(id);
        yield;
      }
    }
  }

  remove(id: number): void {
    this.beforeUnlink?.(id);
    this.#endCopy(id);
    this.#close(id);
    if (this.#contents.delete(id)) rmSync(this.path(id), { force: true });
  }

  /** Forgets all contents. The files remain until `sweep`, so that a snapshot can reuse them. */
  forget(): void {
    for (const id of this.#copies.keys()) this.#endCopy(id);
    for (const id of this.#descriptors.keys()) this.#close(id);
    this.#contents.clear();
  }

  /** Deletes the files of earlier runs that belong to no inode. */
  sweep(): void {
    const directory = join(this.#directory, 'store');
    for (const name of readdirSync(directory)) {
      if (!this.#contents.has(Number(name))) rmSync(join(directory, name), { force: true });
    }
  }

  /**
   * Throws a DamagedReplicaError if a file does not match its checksum. The file may be written meanwhile.
   */
  *verify(id: number): Work {
    const content = this.#contents.get(id);
    if (content === undefined) return;
    const cursor: Cursor = { id, offset: 0, checksum: 0n };
    this.#cursors.add(cursor);
    try {
      while (cursor.offset < content.size) {
        const length = Math.min(PIECE_BYTES, content.size - cursor.offset);
        const blocks = this.read(id, this.#piece.subarray(0, length), cursor.offset);
        cursor.checksum ^= checksumOfBlocks(blocks, cursor.offset);
        // The cursor stays at a block boundary, because the file may grow.
        cursor.offset = Math.max(cursor.offset + PIECE_BYTES, this.nextRead(id, blocks, cursor.offset));
        yield;
        if (this.#contents.get(id) !== content) return;
      }
    } finally {
      this.#cursors.delete(cursor);
    }
    if (content.is_unverified === true) {
      content.checksum = cursor.checksum;
      content.is_unverified = false;
    }
    const { size, nlink } = fstatSync(this.#descriptor(id));
    if (nlink === 0) throw this.damaged(id, 'it was deleted or replaced');
    if (size !== content.size) throw this.damaged(id, `it has ${size} bytes instead of ${content.size}`);
    if (cursor.checksum !== content.checksum) throw this.damaged(id, 'its checksum is wrong');
  }
}

/** A file that an earlier run has left at `path` may be linked to a snapshot, so it is not truncated. */
function createAnew(path: string): number {
  try {
    return openSync(path, 'wx+', 0o600);
  } catch (error) {
    if (!hasCode(error, 'EEXIST')) throw error;
  }
  rmSync(path, { force: true });
  return openSync(path, 'wx+', 0o600);
}
