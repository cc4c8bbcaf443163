import { fstatSync, statfsSync, type Stats } from 'node:fs';
import { BLOCK_BYTES } from './block-checksum.js';
import { hasCode } from './errors.js';
import { libc } from './linux.js';

const SEEK_DATA = 3;
const STAT_BLOCK_BYTES = 512;
const ZEROS = Buffer.alloc(BLOCK_BYTES);
const HAS_LIBC = process.platform === 'linux' && ['x64', 'arm64'].includes(process.arch);

const ZFS_MAGIC = 0x2fc12fc1;
/** Reading this many zeros takes about as long as a commit of an idle ZFS pool. */
const ZFS_MIN_SEEK_BYTES = 256 * 2 ** 20;

/**
 * Whether a file is on ZFS. There, a search for holes in a recently written file, or a reflink of it, waits
 * until the whole pool has committed its pending writes. That can take seconds, and `fsync` does not avoid
 * it.
 */
export function isOnZfs(path: string): boolean {
  try {
    return statfsSync(path).type === ZFS_MAGIC;
  } catch (error) {
    // The path may be below /proc, which need not be mounted.
    if (hasCode(error, 'ENOENT')) return false;
    throw error;
  }
}

/** The size of a file without its holes. */
export function allocatedBytes({ size, blocks }: Stats): number {
  return Math.min(size, blocks * STAT_BLOCK_BYTES);
}

/**
 * Returns the first offset from `offset` on at which a file may have bytes other than zeros, or Infinity if
 * it has none. Moves the position of `fd`. A file system without holes, or another platform, returns
 * `offset`. So does ZFS, where reading the rest of the file is faster than the search.
 */
export function nextData(fd: number, offset: number): number {
  if (HAS_LIBC && isOnZfs(`/proc/self/fd/${fd}`)) {
    const remaining_bytes = fstatSync(fd).size - offset;
    if (remaining_bytes > 0 && remaining_bytes < ZFS_MIN_SEEK_BYTES) return offset;
  }
  return seekData(fd, offset);
}

/**
 * Waits until a buffered write in progress has finished, so that no later read sees only a part of it. On
 * ext4 and btrfs, reads take no lock, but `SEEK_DATA` takes the inode's before it looks at the offset. On XFS
 * and ZFS, the read itself waits. The offset is beyond the end of every file, so the call searches nothing.
 */
export function awaitWrite(fd: number): void {
  seekData(fd, Number.MAX_SAFE_INTEGER);
}

function seekData(fd: number, offset: number): number {
  if (!HAS_LIBC) return offset;
  try {
    return libc.lseek(fd, offset, SEEK_DATA);
  } catch (error) {
    if (hasCode(error, 'ENXIO')) return Infinity;
    if (hasCode(error, 'EINVAL')) return offset;
    throw error;
  }
}

/**
 * Returns the offset of the next read, after `bytes` were read at `offset` of a file of `size` bytes. It is
 * beyond a hole, if one follows. `seek` is like `nextData`, and is called only if `bytes` end with a block of
 * zeros, so dense and small files cost no system call. The last block is never skipped, so that the caller
 * detects a truncated file and reaches the end with a read.
 */
export function nextRead(
  bytes: Buffer,
  offset: number,
  size: number,
  seek: (offset: number) => number,
): number {
  const end = offset + bytes.length;
  const tail = bytes.subarray(-BLOCK_BYTES);
  if (end >= size || tail.compare(ZEROS, 0, tail.length) !== 0) return end;
  const next = Math.min(seek(end), size - 1);
  return Math.max(end, next - (next % BLOCK_BYTES));
}

/**
 * Returns the writes that put `bytes` at `offset` of a file, without the blocks that stay the same. `present`
 * is the current contents of that range, by default a hole. The caller sets the size of the file.
 */
export function changedRuns(bytes: Buffer, offset: number, present?: Buffer): [offset: number, Buffer][] {
  const runs: [number, Buffer][] = [];
  let start = 0;
  for (let at = 0, end; at < bytes.length; at = end) {
    end = Math.min(bytes.length, at + BLOCK_BYTES - ((offset + at) % BLOCK_BYTES));
    if (bytes[at] !== (present?.[at] ?? 0)) continue;
    const order = present
      ? bytes.compare(present, at, end, at, end)
      : bytes.compare(ZEROS, 0, end - at, at, end);
    if (order !== 0) continue;
    if (start < at) runs.push([offset + start, bytes.subarray(start, at)]);
    start = end;
  }
  if (start < bytes.length) runs.push([offset + start, bytes.subarray(start)]);
  return runs;
}
