import { open } from 'node:fs/promises';
import { hasCode } from '../../common/errors.js';
import { disk } from '../../journal/storage.js';

/** Beyond this many files, flushing their whole file system is faster than flushing each. */
const MAX_SINGLE_FLUSHES = 200;

/** Makes files durable. All are on the file system of `directory`. Those deleted meanwhile are skipped. */
export async function flushFiles<T>(
  directory: string,
  files: readonly T[],
  pathOf: (file: T) => string | Buffer,
): Promise<void> {
  if (files.length > MAX_SINGLE_FLUSHES && (await flushFileSystem(directory))) return;
  for (const file of files) {
    try {
      await flushFile(pathOf(file));
    } catch (error) {
      if (!hasCode(error, 'ENOENT')) throw error;
    }
  }
}

export async function flushFile(path: string | Buffer): Promise<void> {
  const file = await open(path, 'r');
  try {
    await file.sync();
  } finally {
    await file.close();
  }
}

export async function flushFileSystem(directory: string): Promise<boolean> {
  return (await disk.syncFileSystem?.(directory)) === true;
}
