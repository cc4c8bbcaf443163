/**
 * Tests whether a local file has the expected contents, for scrubbing, for the checkout and for WAL deltas.
 * These functions change nothing, and a missing or unreadable file never counts as equal. `differs` reads
 * only up to the size in the store, so a caller that needs equal sizes must compare them itself.
 */
import { closeSync } from 'node:fs';
import { isDiskError } from '../../common/errors.js';
import { nextData, nextRead } from '../../common/holes.js';
import type { Work } from '../common/work.js';
import { PIECE_BYTES } from '../store/contents.js';
import type { Inode } from '../store/inode-table.js';
import type { Store } from '../store/store.js';
import { evictFromCache } from './page-cache.js';
import { openFile, readAt } from './paths.js';

/** The `LocalFile.content` of a file that has only replicated bytes, but not those of one version. */
export const MIXED = 'mixed';

/** Identifies the committed contents of a file in one cluster. See `LocalFile.content`. */
export function contentOf(id: number, { version, size }: Inode): string {
  return [id, version, size].join('/');
}

const local = Buffer.allocUnsafeSlow(PIECE_BYTES);
const stored = Buffer.allocUnsafeSlow(PIECE_BYTES);

/** Whether the file at `path` is readable and has `bytes` at `offset`. */
export function contains(path: string, bytes: Buffer, offset: number): boolean {
  let fd: number | undefined;
  try {
    fd = openFile(path);
    if (fd === undefined) return false;
    for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
      const piece = bytes.subarray(at, at + PIECE_BYTES);
      if (!readAt(fd, local.subarray(0, piece.length), offset + at).equals(piece)) return false;
    }
    return true;
  } catch {
    return false;
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}

/**
 * Whether the file at `path` differs from the committed contents of inode `id`, or is gone. Pieces are
 * skipped while `isComparable` returns false, so that a file that keeps changing is still checked in part.
 */
export function* differs(
  path: string,
  store: Store,
  id: number,
  isComparable: (fd: number) => boolean = () => true,
): Work<boolean> {
  const fd = openFile(path);
  if (fd === undefined) return true;
  try {
    for (let offset = 0; ;) {
      const next = comparePiece(fd, store, id, offset, isComparable);
      if (typeof next === 'string') return next === 'different';
      offset = next;
      yield;
    }
  } finally {
    closeSync(fd);
  }
}

/** One step of `differs`. Returns its result, or the offset of the next piece. */
export function comparePiece(
  fd: number,
  store: Store,
  id: number,
  offset: number,
  isComparable: (fd: number) => boolean = () => true,
): number | 'equal' | 'different' {
  const size = store.table.get(id)?.size ?? 0;
  const length = Math.min(PIECE_BYTES, size - offset);
  if (length <= 0) return 'equal';
  const bytes = store.contents.read(id, stored.subarray(0, length), offset);
  const is_different = isComparable(fd) && !readAt(fd, local.subarray(0, length), offset).equals(bytes);
  if (is_different && isComparable(fd)) return 'different';
  return nextRead(bytes, offset, size, (at) => Math.min(nextData(fd, at), store.contents.nextData(id, at)));
}

/** Like `differs`, for a replica: a file that its disk cannot deliver must be replaced too. */
function* needsReplacement(...args: Parameters<typeof differs>): Work<boolean> {
  try {
    return yield* differs(...args);
  } catch (error) {
    if (isDiskError(error)) return true;
    throw error;
  }
}

/**
 * Returns the `LocalFile.content` of a file that has an unknown history and the size of inode `id`, or
 * undefined if it may have other bytes. A file that equals the store only in the page cache is MIXED, so it
 * is redundant but not reused.
 */
export function* identifyContent(path: string, store: Store, id: number): Work<string | undefined> {
  const inode = store.table.get(id);
  if (inode === undefined) return undefined;
  const { size } = inode;
  const content = contentOf(id, inode);
  const is_evicted = yield* evictFromCache(path, size);
  if (yield* needsReplacement(path, store, id)) return undefined;
  // A commit may have shortened or deleted the inode meanwhile, which ends the comparison early.
  if ((store.table.get(id)?.size ?? 0) < size) return undefined;
  return is_evicted ? content : MIXED;
}
