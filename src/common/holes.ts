import { hasCode } from './errors.js';
import { libc } from './linux.js';

const SEEK_DATA = 3;

/**
 * Returns the first offset from `offset` on at which a file may have bytes other than zeros, or Infinity if it
 * has none. Moves the position of `fd`. A file system without holes, or another platform, returns `offset`.
 */
export function nextData(fd: number, offset: number): number {
  if (process.platform !== 'linux') return offset;
  try {
    return libc.lseek(fd, offset, SEEK_DATA);
  } catch (error) {
    if (hasCode(error, 'ENXIO')) return Infinity;
    if (hasCode(error, 'EINVAL')) return offset;
    throw error;
  }
}
