/** Test writes to a volume. */
import { constants } from 'node:fs';
import { access, open, rm, rmdir, type FileHandle } from 'node:fs/promises';
import { join } from 'node:path';
import { hasCode } from './errors.js';
import { writeFully } from './file-io.js';

/** `O_DIRECTORY` differs between architectures. */
const O_TMPFILE = 0o20_000_000 | constants.O_DIRECTORY;

/** Too large to be stored in an inode, so it needs a block. */
export const PROBE_DATA: Buffer = Buffer.alloc(4_096, 1);

function probePath(directory: string): string {
  return join(directory, `.paxosd-probe-${process.pid}`);
}

/** Creates a file without a name, which other programs never see and a crash cannot leave behind. */
export async function createUnnamed(directory: string): Promise<FileHandle> {
  try {
    return await open(directory, O_TMPFILE | constants.O_WRONLY, 0o600);
  } catch (error) {
    if (!hasCode(error, 'ENOTSUP') && !hasCode(error, 'EISDIR')) throw error;
  }
  const path = probePath(directory);
  const file = await open(path, constants.O_CREAT | constants.O_WRONLY | constants.O_NOFOLLOW, 0o600);
  await rm(path).catch(() => undefined);
  return file;
}

/**
 * Tests a volume without changing it. This blocks if the file system is frozen, and throws if it is read-only,
 * has failed, or denies access. On an idle file system it causes no I/O, so it misses a stalled device.
 */
export async function checkWritable(directory: string): Promise<void> {
  await access(directory, constants.W_OK);
  // The kernel waits for write access to the file system before it finds that the name does not exist.
  await rmdir(probePath(directory)).catch((error: unknown) => {
    if (!hasCode(error, 'ENOENT')) throw error;
  });
  const handle = await open(directory, constants.O_RDONLY | constants.O_DIRECTORY);
  try {
    await handle.datasync();
  } finally {
    await handle.close();
  }
}

export async function flushRepeatedly(directory: string, flushes: number): Promise<void> {
  const file = await createUnnamed(directory);
  try {
    for (let i = 0; i < flushes; i++) {
      await writeFully(file.fd, PROBE_DATA, 0);
      await file.datasync();
    }
  } finally {
    await file.close();
  }
}
