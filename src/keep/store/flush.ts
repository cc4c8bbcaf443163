/**
 * Makes many files durable at once. The kernel reports a failed writeback only once, and a second `fsync` can
 * succeed without writing the data. A failed `fsync` is therefore never retried here, and takes precedence
 * over other errors.
 */
import { closeSync, fsyncSync, openSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { hasCode } from '../../common/errors.js';
import { disk } from '../../journal/storage.js';

/** Beyond this many files, it is faster to flush their whole file system first. */
const MAX_SINGLE_FLUSHES = 200;

/** The file system combines concurrent flushes. */
const CONCURRENT_FLUSHES = 3;

/**
 * Makes files durable. All are on the file system of `directory`. Those deleted meanwhile are skipped. For
 * `is_redundant` files, which scrubbing compares with another copy, the flush of the file system suffices.
 */
export async function flushFiles<T>(
  directory: string,
  files: readonly T[],
  pathOf: (file: T) => string | Buffer,
  is_redundant = false,
): Promise<void> {
  if (files.length > MAX_SINGLE_FLUSHES) {
    const is_flushed = await flushFileSystem(directory);
    if (is_flushed && is_redundant) return;
  }
  await flushEach(files, pathOf, 'ENOENT');
}

/** Skips the files that fail with `skipped_code`. */
export async function flushEach<T>(
  files: readonly T[],
  pathOf: (file: T) => string | Buffer,
  skipped_code: string | undefined,
): Promise<void> {
  const queue = files.values();
  const errors: NodeJS.ErrnoException[] = [];
  const work = async (): Promise<void> => {
    for (const file of queue) {
      await flushFile(pathOf(file)).catch((error: unknown) => {
        if (skipped_code === undefined || !hasCode(error, skipped_code)) errors.push(error as Error);
      });
      if (errors.length > 0) return;
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT_FLUSHES }, work));
  // A failed writeback is reported once, so no other error may hide it.
  const error = errors.find(({ syscall }) => syscall === 'fsync') ?? errors[0];
  if (error !== undefined) throw error;
}

export async function flushFile(path: string | Buffer): Promise<void> {
  const file = await open(path, 'r');
  try {
    await file.sync();
  } finally {
    await file.close();
  }
}

export function flushFileSync(path: string): void {
  const fd = openSync(path, 'r');
  try {
    fsyncSync(fd);
  } finally {
    closeSync(fd);
  }
}

export async function flushFileSystem(directory: string): Promise<boolean> {
  return (await disk.syncFileSystem?.(directory)) === true;
}
