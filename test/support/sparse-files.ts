import { expect } from 'chai';
import { closeSync, ftruncateSync, openSync, readFileSync, statSync, writeSync } from 'node:fs';
import { checksumOfFile } from './file-checksum.js';
import { firstGroup } from './patterns.js';

export const MIB = 2 ** 20;

/** Small enough that a regression does not fill the disk. */
export const SPARSE_BYTES = 128 * MIB + 5;

/** Offsets and contents. The file starts and ends with a hole, and one write spans two blocks. */
export const SPARSE_WRITES: readonly (readonly [number, string])[] = [
  [MIB + 1, 'first'],
  [24 * MIB - 3, 'second'],
  [75 * MIB, 'third'],
];

export async function writeSparseFile(
  path: string,
  size = SPARSE_BYTES,
  writes = SPARSE_WRITES,
): Promise<{ size: number; checksum: bigint }> {
  const fd = openSync(path, 'w');
  for (const [offset, text] of writes) writeSync(fd, text, offset);
  ftruncateSync(fd, size);
  closeSync(fd);
  return checksumOfFile(path);
}

/** Expects a file with this size and checksum, and only a few allocated blocks. */
export async function expectSparse(
  path: string,
  expected: { size: number; checksum: bigint },
): Promise<void> {
  expect(statSync(path).blocks * 512, `the space of ${path}`).to.be.below(64 * 1024);
  expect(await checksumOfFile(path)).to.deep.equal({ size: expected.size, checksum: expected.checksum });
}

/** Expects that a process reads less than `max_bytes` during `work`, from files and sockets. */
export async function expectFewReads<T>(
  work: () => T | Promise<T>,
  max_bytes = 16 * MIB,
  pid = process.pid,
): Promise<T> {
  const bytesRead = (): number => Number(firstGroup(/rchar: (\d+)/, readFileSync(`/proc/${pid}/io`, 'utf8')));
  const before = bytesRead();
  const result = await work();
  expect(bytesRead() - before, 'the bytes read').to.be.below(max_bytes);
  return result;
}
