/**
 * Brings the contents, owner, mode and modification time of a replica's files up to date with the store. The
 * checkout that calls it is responsible for their names.
 *
 * Copying a whole database after each commit would be too slow, so files are patched in place. For example, a
 * commit overwrites one page and appends another. `changed` records both in the file's `Delta`, and the next
 * `update` copies only the piece around the first page, and the new end.
 *
 * A patch is correct only if the previous contents are known. `LocalFile.content` describes them, and is
 * valid while the file has the recorded stamp (size, mtime and ctime). A file is in one of these states:
 *
 *   State     `content`                    Delta   Action of `update`
 *   unknown   undefined, or stamp changed  any     compares it with the store; it is then current, or is replaced
 *   current   the store's version          no      sets the attributes, if they differ
 *   behind    an earlier version or MIXED  yes     copies the delta
 *   outdated  an earlier version or MIXED  no      returns false, so that the caller replaces it
 *
 * MIXED means that the file has only replicated bytes, but not those of one version, as during a copy.
 *
 * A piece also has bytes that no commit has written, and the disk may have damaged any of them in the store.
 * A copy therefore updates the file's checksum from the blocks that it replaces and writes. The result must
 * be the store's checksum, so the check covers every copied byte without reading the rest of the file.
 *
 * Invariants:
 *
 * - An unknown file is never written to, because it may have data that the log lacks (D8).
 * - A file with more hard links than the tree has names for it is never written to (D9).
 * - A file is written only inside its `WriteGuard`, where its stamp is checked and renewed. A stamp therefore
 *   never includes the write of another process (D18).
 * - A copy yields, so commits can arrive during it. The file becomes current only if none has changed it
 *   meanwhile, and only after its checksum was checked (D10).
 */
import {
  closeSync,
  constants,
  fchmodSync,
  fchownSync,
  fstatSync,
  ftruncateSync,
  futimesSync,
  type BigIntStats,
} from 'node:fs';
import { BLOCK_BYTES, checksumOfBlocks } from '../../common/block-checksum.js';
import { hasCode, isDiskError } from '../../common/errors.js';
import { writeFullySync } from '../../common/file-io.js';
import { changedRuns, nextData, nextRead } from '../../common/holes.js';
import type { Log } from '../../common/logging.js';
import { runSlice, type Work } from '../common/work.js';
import { PIECE_BYTES } from '../store/contents.js';
import type { Inode } from '../store/inode-table.js';
import { PERMISSION_BITS } from '../store/records.js';
import type { Commit, Store } from '../store/store.js';
import { comparePiece, contentOf, identifyContent, MIXED } from '../fs/compare.js';
import type { Owners } from '../fs/owners.js';
import { openFile, readAt, shown, stampOf } from '../fs/paths.js';
import type { LocalFile, Tree } from '../fs/tree.js';
import { renewWalStamp } from './companions.js';
import { openUnlessDenied, type FileUsers } from './file-users.js';
import type { WriteGuard } from './write-guard.js';

/** How a local file differs from the store: the pieces in `offsets`, and everything from `from` on. */
interface Delta {
  from: number;
  readonly offsets: Set<number>;
  /** True until a commit changes the file, even if only its attributes. */
  is_empty: boolean;
  /** The checksum of the local file before the delta is copied, if it is known. */
  checksum: bigint | undefined;
}

export interface FileWriterOptions {
  readonly tree: Tree;
  readonly store: Store;
  readonly users: FileUsers;
  readonly owners: Owners;
  readonly log: Log;
}

/** The unit in which overwritten data is copied. */
const PATCH_BYTES = 16 * 1024;

/** Setting a time loses digits below a microsecond. */
const MTIME_TOLERANCE_MS = 0.01;

const piece = Buffer.allocUnsafeSlow(PIECE_BYTES);
const present = Buffer.allocUnsafeSlow(PATCH_BYTES);

export class FileWriter {
  readonly #tree: Tree;
  readonly #store: Store;
  readonly #users: FileUsers;
  readonly #owners: Owners;
  readonly #log: Log;
  readonly #deltas = new WeakMap<LocalFile, Delta>();
  /** The files whose attributes the file system has rounded. Setting them again would never end. */
  readonly #rounded = new WeakSet<LocalFile>();

  constructor({ tree, store, users, owners, log }: FileWriterOptions) {
    this.#tree = tree;
    this.#store = store;
    this.#users = users;
    this.#owners = owners;
    this.#log = log;
  }

  /** The checkout has created this file, which is empty. */
  created(file: LocalFile): void {
    // It may have the identity of the file that it replaces.
    this.#tree.unflushable.delete(file.identity);
    this.#users.noteCreated(file);
    this.#rewrite(file);
  }

  /** Makes the next update copy the whole file, which has only replicated bytes. */
  #rewrite(file: LocalFile): void {
    file.content = MIXED;
    this.#deltas.set(file, { from: 0, offsets: new Set(), is_empty: false, checksum: 0n });
    this.#tree.dirty_files.add(file);
  }

  /** A commit has changed a file that was `before`. */
  changed(file: LocalFile, before: Inode, commit: Commit): void {
    this.#tree.dirty_files.add(file);
    this.#rounded.delete(file);
    // A delta must cover every commit since the contents that the file has, so none is started after a gap.
    if (file.content !== contentOf(file.id, before) && !this.#deltas.has(file)) return;
    const delta = this.#deltas.get(file) ?? {
      from: Infinity,
      offsets: new Set<number>(),
      is_empty: false,
      checksum: before.checksum,
    };
    delta.from = Math.min(delta.from, before.size, this.#store.table.get(file.id)?.size ?? 0);
    delta.is_empty = false;
    for (const [start, end] of commit.overwrites.get(file.id) ?? []) {
      for (let at = start - (start % PATCH_BYTES); at < end; at += PATCH_BYTES) delta.offsets.add(at);
    }
    this.#deltas.set(file, delta);
  }

  #needsNewInode(file: LocalFile): boolean {
    return this.#tree.unflushable.has(file.identity) || this.#users.isAbandoned(file);
  }

  /** Whether the file is known to equal the store. */
  isCurrent(file: LocalFile): boolean {
    if (this.#needsNewInode(file)) return false;
    const inode = this.#store.table.get(file.id);
    return inode !== undefined && !this.#deltas.has(file) && file.content === contentOf(file.id, inode);
  }

  /**
   * Returns false if the file must be replaced instead. A file that another process has open may stay marked.
   */
  *update(file: LocalFile): Work<boolean> {
    const found = this.#tree.locate(file);
    const inode = this.#store.table.get(file.id);
    if (found === undefined || inode === undefined) return false;
    const { path, stats } = found;
    renewWalStamp(file, path, stats);
    if (stampOf(stats) !== file.stamp) {
      file.stamp = stampOf(stats);
      file.content = undefined;
      this.#deltas.delete(file);
      this.#rounded.delete(file);
    }
    if (file.content === undefined) {
      const is_equal = yield* this.#compare(file, path, stats, inode);
      if (!is_equal) return false;
    }
    if (this.#needsNewInode(file)) return false;
    // The additional hard link may be outside the directory, where a write would be visible too (D9).
    if (stats.nlink > file.links.length) return false;
    if (this.#deltas.has(file)) return yield* this.#write(file, path, constants.O_RDWR);
    if (!this.isCurrent(file)) return false;
    const is_complete = hasAttributes(stats, inode) && this.#owners.missing(file.id, stats) === undefined;
    if (is_complete || this.#rounded.has(file)) return true;
    return yield* this.#write(file, path, constants.O_RDONLY);
  }

  /**
   * A file with an unknown history may have unreplicated writes, so it is reused only if it compares equal
   * (D8).
   */
  *#compare(file: LocalFile, path: string, stats: BigIntStats, inode: Inode): Work<boolean> {
    if (Number(stats.size) !== inode.size) return false;
    let content: string | undefined;
    try {
      content = yield* identifyContent(path, this.#store, file.id);
    } catch (error) {
      if (hasCode(error, 'EACCES')) return false;
      throw error;
    }
    if (content === undefined) return false;
    const after = this.#tree.locate(file);
    if (after === undefined || stampOf(after.stats) !== file.stamp) return false;
    file.content = content;
    return true;
  }

  *#write(file: LocalFile, path: string, flags: number): Work<boolean> {
    const fd = openUnlessDenied(path, flags);
    if (fd === undefined) return false;
    const guard = this.#users.guard(path, fd);
    let is_updated: boolean;
    try {
      if (!file.is(fstatSync(fd, { bigint: true }))) return false;
      is_updated = yield* this.#writeGuarded(file, path, fd, guard);
    } finally {
      if (guard.needs_comparison) {
        file.content = undefined;
        this.#deltas.delete(file);
      }
      closeSync(fd);
      guard.close();
    }
    if (!guard.needs_comparison) return is_updated;
    this.#users.countConflict(path);
    return yield* this.update(file);
  }

  /** Runs `#patch` in slices. Between two of them, another process can open the file and write to it. */
  *#writeGuarded(file: LocalFile, path: string, fd: number, guard: WriteGuard): Work<boolean> {
    const patch = this.#patch(file, fd);
    let is_copying = false;
    try {
      while (yield* this.#users.enter(file, guard, is_copying)) {
        const result = this.#runSlice(file, fd, guard, patch);
        if (result.done === true) {
          this.#users.noteUpdated(file);
          return result.value;
        }
        is_copying = true;
        yield;
      }
    } finally {
      patch.return(false);
    }
    if (is_copying) this.#rewrite(file);
    const is_postponed = this.#users.postpone(file, path);
    if (is_postponed) this.#tree.dirty_files.add(file);
    return is_postponed;
  }

  /** The caller has entered the guard, and this leaves it. */
  #runSlice(
    file: LocalFile,
    fd: number,
    guard: WriteGuard,
    patch: Work<boolean>,
  ): IteratorResult<undefined, boolean> {
    const stampNow = (): string => stampOf(fstatSync(fd, { bigint: true }));
    try {
      // The outdated stamp remains, so that the file counts as unknown from now on.
      if (stampNow() !== file.stamp) return { done: true, value: false };
      try {
        const result = runSlice(patch);
        // With coarse timestamps, a foreign write in this tick would otherwise leave the stamp unchanged.
        if (file.content === MIXED) unlessDenied(() => futimesSync(fd, 0, 0));
        return result;
      } finally {
        file.stamp = stampNow();
      }
    } finally {
      guard.leave();
    }
  }

  /** After an error the file is MIXED and has no delta, so the next pass replaces it. */
  *#patch(file: LocalFile, fd: number): Work<boolean> {
    const delta = this.#deltas.get(file);
    // The store may change during the copy. Those changes are collected for the next update.
    const next: Delta = { from: Infinity, offsets: new Set(), is_empty: true, checksum: undefined };
    let is_written = false;
    try {
      this.#deltas.set(file, next);
      file.content = MIXED;
      if (delta !== undefined) {
        next.checksum = yield* this.#copy(file.id, fd, delta);
        const is_damaged = next.is_empty && !(yield* isIntactCopy(this.#store, file.id, next.checksum));
        if (is_damaged) {
          this.#noteDamaged(file);
          return false;
        }
      }
      const inode = this.#store.table.get(file.id);
      if (inode === undefined) return false;
      if (next.is_empty) {
        file.content = contentOf(file.id, inode);
        is_written = unlessDenied(() => setAttributes(fd, file.id, inode, this.#owners)) === true;
        const stats = fstatSync(fd, { bigint: true });
        if (!hasAttributes(stats, inode) || this.#owners.missing(file.id, stats)) this.#rounded.add(file);
      } else {
        // The file stays MIXED until the next update has copied `next`.
        is_written = true;
      }
      return is_written;
    } finally {
      if (next.is_empty || !is_written) this.#deltas.delete(file);
    }
  }

  /**
   * Compares a file with the store, whose contents the caller has just verified. This finds damage that
   * changes no timestamp (D10). Returns true if the file must be replaced.
   */
  *isDamaged(file: LocalFile): Work<boolean> {
    let next: ReturnType<typeof comparePiece> = 0;
    while (typeof next === 'number') {
      next = this.#auditPiece(file, next);
      if (typeof next === 'number') yield;
    }
    return next === 'different' && this.#noteDamaged(file);
  }

  /** Makes a damaged file unknown. Returns false if it has left the directory. */
  #noteDamaged(file: LocalFile): boolean {
    const found = this.#tree.locate(file);
    if (found === undefined) return false;
    const text = `${shown(found.path)} is unreadable or differs from the replica; replacing it`;
    this.#log('warn', 'keep-damaged', text);
    file.content = undefined;
    return true;
  }

  /**
   * A scrub is slow, and an open descriptor would postpone the updates, so each piece opens the file again.
   */
  #auditPiece(file: LocalFile, offset: number): ReturnType<typeof comparePiece> {
    const path = this.#tree.pathOf(file);
    let fd: number | undefined;
    try {
      fd = path === undefined ? undefined : openFile(path);
      if (fd === undefined || !file.is(fstatSync(fd, { bigint: true }))) return 'equal';
      return comparePiece(fd, this.#store, file.id, offset, () => this.isCurrent(file));
    } catch (error) {
      if (isDiskError(error)) return 'different';
      throw error;
    } finally {
      if (fd !== undefined) closeSync(fd);
    }
  }

  /** Returns the checksum that the file has afterwards, provided that it had the one in `delta`. */
  *#copy(id: number, fd: number, delta: Delta): Work<bigint> {
    const { table, contents } = this.#store;
    const size = table.get(id)?.size ?? 0;
    const from = Math.min(delta.from, size);
    const last_block = from - (from % BLOCK_BYTES);
    let checksum = from === 0 ? 0n : (delta.checksum ?? (yield* checksumFrom(fd, 0)));
    if (fstatSync(fd).size > from) {
      if (from > 0) checksum ^= yield* checksumFrom(fd, last_block);
      ftruncateSync(fd, from);
      checksum ^= yield* checksumFrom(fd, last_block);
    }
    // A checksum consists of whole blocks, so an append to an incomplete block counts as an overwrite.
    const end = Math.min(size, Math.ceil(from / BLOCK_BYTES) * BLOCK_BYTES);
    if (end > from) delta.offsets.add(from - (from % PATCH_BYTES));
    for (const offset of delta.offsets) {
      if (offset >= end) continue;
      const bytes = contents.read(id, piece.subarray(0, Math.min(PATCH_BYTES, end - offset)), offset);
      readAt(fd, present, offset);
      for (const [position, run] of changedRuns(bytes, offset, present)) {
        const replaced = present.subarray(position - offset, position - offset + run.length);
        checksum ^= checksumOfBlocks(replaced, position) ^ checksumOfBlocks(run, position);
        writeFullySync(fd, run, position);
      }
      yield;
    }
    return checksum ^ (yield* copyFromStore(this.#store, id, fd, end, size));
  }
}

/** Returns the checksum of a local file's blocks from `start` on. */
function* checksumFrom(fd: number, start: number): Work<bigint> {
  const { size } = fstatSync(fd);
  let checksum = 0n;
  for (let offset = start; offset < size;) {
    const bytes = readAt(fd, piece.subarray(0, Math.min(PIECE_BYTES, size - offset)), offset);
    checksum ^= checksumOfBlocks(bytes, offset);
    offset = nextRead(bytes, offset, size, (at) => nextData(fd, at));
    yield;
  }
  return checksum;
}

/**
 * Extends a file that ends at the block boundary `from` to `size`, with the contents of an inode. Returns the
 * checksum of the new blocks, for `isIntactCopy`.
 */
export function* copyFromStore(
  { contents }: Store,
  id: number,
  fd: number,
  from: number,
  size: number,
): Work<bigint> {
  let checksum = 0n;
  for (let offset = from; offset < size;) {
    const bytes = contents.read(id, piece.subarray(0, Math.min(PIECE_BYTES, size - offset)), offset);
    checksum ^= checksumOfBlocks(bytes, offset);
    for (const [position, run] of changedRuns(bytes, offset)) writeFullySync(fd, run, position);
    offset = nextRead(bytes, offset, size, (at) => contents.nextData(id, at));
    yield;
  }
  ftruncateSync(fd, size);
  return checksum;
}

/**
 * Checks the checksum of a copy of an inode's committed contents (D10). Throws a DamagedReplicaError if the
 * store is damaged, and returns false if only the copy is. It reads the store only if the checksums differ or
 * the store has none.
 */
export function* isIntactCopy(store: Store, id: number, checksum: bigint): Work<boolean> {
  const expected = store.checksumOf(id);
  if (checksum === expected) return true;
  yield* store.contents.verify(id);
  return expected === undefined;
}

function hasAttributes({ mode, mtimeNs }: BigIntStats, inode: Inode): boolean {
  const is_time_equal = Math.abs(Number(mtimeNs / 1_000n) / 1_000 - inode.mtime_ms) < MTIME_TOLERANCE_MS;
  return (Number(mode) & PERMISSION_BITS) === inode.mode && is_time_equal;
}

export function setAttributes(fd: number, id: number, { mode, mtime_ms }: Inode, owners: Owners): true {
  fchmodSync(fd, mode);
  futimesSync(fd, mtime_ms / 1_000, mtime_ms / 1_000);
  // This is last, because root without CAP_FOWNER can change only its own files.
  owners.apply(id, fstatSync(fd, { bigint: true }), (uid, gid) => fchownSync(fd, uid, gid));
  return true;
}

/** A read-only file, or one of another user, cannot be changed, but it can be replaced. */
function unlessDenied<T>(act: () => T): T | undefined {
  try {
    return act();
  } catch (error) {
    if (['EACCES', 'EPERM', 'ETXTBSY'].some((code) => hasCode(error, code))) return undefined;
    throw error;
  }
}
