import { read, readFile, readSync, statSync, write, writeSync, type PathLike } from 'node:fs';
import { promisify } from 'node:util';
import { hasCode } from './errors.js';

/**
 * Reads and writes of regular files.
 *
 * `read(2)` and `write(2)` may transfer fewer bytes than requested without reporting an error. Linux does so
 * if it reaches an unreadable block, or runs out of space, after the first page: only the next call fails. A
 * short count therefore proves nothing about the file, and these functions continue until they get all bytes,
 * an error, or the count 0 that marks the end of the file. The linter rejects the plain calls in the rest of
 * `src`.
 */

const readOnce = promisify(read);
const writeOnce = promisify(write);

/**
 * Reads from `offset`, or from the descriptor's position if that is null. Returns the number of bytes read,
 * which is less than the length of `buffer` only if the file ends there.
 */
export function readFullySync(fd: number, buffer: Uint8Array, offset: number | null): number {
  let done = 0;
  while (done < buffer.length) {
    const count = readSync(fd, buffer, done, buffer.length - done, positionAfter(offset, done));
    if (count === 0) break;
    done += count;
  }
  return done;
}

/** Like `readFullySync`, in the thread pool. */
export async function readFully(fd: number, buffer: Uint8Array, offset: number | null): Promise<number> {
  let done = 0;
  while (done < buffer.length) {
    const { bytesRead } = await readOnce(fd, buffer, done, buffer.length - done, positionAfter(offset, done));
    if (bytesRead === 0) break;
    done += bytesRead;
  }
  return done;
}

/**
 * Reads a whole file. Unlike this callback version, `readFile` of `node:fs/promises` stops at a short count.
 */
export const readWholeFile: (path: PathLike) => Promise<Buffer> = promisify(readFile);

/** Like `readWholeFile`, for text. */
export async function readWholeText(path: PathLike, encoding: BufferEncoding = 'utf8'): Promise<string> {
  return (await readWholeFile(path)).toString(encoding);
}

/** Writes all of `bytes`. After an error, any prefix of them may be in the file. */
export function writeFullySync(fd: number, bytes: Uint8Array, offset: number | null): void {
  let done = 0;
  while (done < bytes.length) {
    const count = writeSync(fd, bytes, done, bytes.length - done, positionAfter(offset, done));
    requireProgress(count);
    done += count;
  }
}

/** Like `writeFullySync`, in the thread pool. */
export async function writeFully(fd: number, bytes: Uint8Array, offset: number | null): Promise<void> {
  let done = 0;
  while (done < bytes.length) {
    const result = await writeOnce(fd, bytes, done, bytes.length - done, positionAfter(offset, done));
    requireProgress(result.bytesWritten);
    done += result.bytesWritten;
  }
}

/**
 * Whether `path` leads to a file or directory. Throws if that cannot be determined, whereas `existsSync`
 * reports a file on a failing disk as absent.
 */
export function pathExists(path: PathLike): boolean {
  try {
    return statSync(path, { throwIfNoEntry: false }) !== undefined;
  } catch (error) {
    if (hasCode(error, 'ENOTDIR')) return false;
    throw error;
  }
}

function positionAfter(offset: number | null, done: number): number | null {
  return offset === null ? null : offset + done;
}

/** A write that transfers nothing would be repeated forever. */
function requireProgress(count: number): void {
  if (count > 0) return;
  throw Object.assign(new Error('EIO: no bytes were written, write'), { code: 'EIO', syscall: 'write' });
}
