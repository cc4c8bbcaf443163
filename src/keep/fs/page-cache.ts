/**
 * Removes a file from the page cache, so that the next reads return what the disk has.
 *
 * After a failed writeback, Linux retains the lost pages in its cache as clean ones, and may have reported
 * the error to an earlier process. A request for their eviction is only advice: dirty and mapped pages stay.
 * The result is therefore checked with `mincore`. Two cases need no eviction:
 *
 * - On tmpfs, the cache is the only copy.
 * - Linux reveals nothing about a file that the caller neither owns nor may write. No write of the node or
 *   its program can have failed there, and the node may be unable to replace the file.
 */
import { accessSync, closeSync, constants, fdatasyncSync, fstatSync, statfsSync } from 'node:fs';
import { hasCode } from '../../common/errors.js';
import { libc } from '../../common/linux.js';
import type { Work } from '../common/work.js';
import { openFile, raw } from './paths.js';

const POSIX_FADV_DONTNEED = 4;
const PROT_READ = 1;
const MAP_SHARED = 1;
const TMPFS_MAGIC = 0x0102_1994;
const MIN_PAGE_BYTES = 4_096;

/**
 * An eviction also starts the writeback of dirty pages, which can block, so a large file takes several steps.
 */
const STEP_BYTES = 32 * 2 ** 20;

/** Returns false if the cache may still hide a failed writeback in the first `size` bytes of the file. */
export function* evictFromCache(path: string, size: number): Work<boolean> {
  let fd: number | undefined;
  try {
    fd = openFile(path);
    if (fd === undefined) return false;
    if (statfsSync(raw(path)).type === TMPFS_MAGIC || isForeignAndReadOnly(path, fd)) return true;
    if (yield* evictCleanPages(fd, size)) return true;
    fdatasyncSync(fd);
    return yield* evictCleanPages(fd, size);
  } catch {
    // The caller then does not reuse the file, which is correct whatever the cause.
    return false;
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}

function isForeignAndReadOnly(path: string, fd: number): boolean {
  if (fstatSync(fd).uid === process.getuid?.()) return false;
  try {
    accessSync(raw(path), constants.W_OK);
    return false;
  } catch (error) {
    return hasCode(error, 'EACCES');
  }
}

/** Returns whether no page has stayed. */
function* evictCleanPages(fd: number, size: number): Work<boolean> {
  let is_evicted = true;
  for (let offset = 0; offset < size; offset += STEP_BYTES) {
    libc.fadvise(fd, offset, STEP_BYTES, POSIX_FADV_DONTNEED);
    is_evicted &&= !hasCachedPage(fd, offset, Math.min(STEP_BYTES, size - offset));
    yield;
  }
  return is_evicted;
}

function hasCachedPage(fd: number, offset: number, bytes: number): boolean {
  const pages = new Uint8Array(Math.ceil(bytes / MIN_PAGE_BYTES));
  const address = libc.mmap(0, bytes, PROT_READ, MAP_SHARED, fd, offset);
  try {
    libc.mincore(address, bytes, pages);
    return pages.some((flags) => (flags & 1) !== 0);
  } finally {
    libc.munmap(address, bytes);
  }
}
