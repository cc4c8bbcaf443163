/**
 * Copies files without filling their holes, so that the copy of a sparse file needs no more space than the
 * original. `copyFile` fills holes unless the file system has reflinks, so without those a sparse file is
 * copied run by run.
 */
import {
  closeSync,
  constants,
  copyFileSync,
  fstatSync,
  ftruncateSync,
  linkSync,
  openSync,
  statSync,
} from 'node:fs';
import { copyFile } from 'node:fs/promises';
import { readFullySync, writeFullySync } from '../../common/file-io.js';
import { allocatedBytes, changedRuns, nextData, nextRead } from '../../common/holes.js';
import { runSliced, type Work } from '../common/work.js';

const READ_BYTES = 256 * 1024;

export async function copyWithHoles(from: string, to: string): Promise<void> {
  if (isDense(from)) return copyFile(from, to, constants.COPYFILE_FICLONE);
  await copyFile(from, to, constants.COPYFILE_FICLONE_FORCE).catch(() => runSliced(copyData(from, to)));
}

export function copyWithHolesSync(from: string, to: string): void {
  if (isDense(from)) return copyFileSync(from, to, constants.COPYFILE_FICLONE);
  try {
    copyFileSync(from, to, constants.COPYFILE_FICLONE_FORCE);
  } catch {
    Array.from(copyData(from, to));
  }
}

/** Returns false on any error: `from` may be missing, or its file system may have no hard links. */
export function tryLink(from: string, to: string | Buffer): boolean {
  try {
    linkSync(from, to);
    return true;
  } catch {
    return false;
  }
}

function isDense(path: string): boolean {
  const stats = statSync(path);
  return allocatedBytes(stats) === stats.size;
}

function* copyData(from: string, to: string): Work {
  const source = openSync(from, 'r');
  let copy: number | undefined;
  try {
    const { size, mode } = fstatSync(source);
    const buffer = Buffer.allocUnsafe(Math.min(size, READ_BYTES));
    copy = openSync(to, 'w', mode);
    ftruncateSync(copy, size);
    for (let offset = 0; offset < size;) {
      const bytes = buffer.subarray(0, Math.min(buffer.length, size - offset));
      if (readFullySync(source, bytes, offset) < bytes.length) {
        throw new Error(`cannot copy ${from}: it was truncated meanwhile`);
      }
      for (const [position, run] of changedRuns(bytes, offset)) writeFullySync(copy, run, position);
      offset = nextRead(bytes, offset, size, (at) => nextData(source, at));
      yield;
    }
  } finally {
    closeSync(source);
    if (copy !== undefined) closeSync(copy);
  }
}
