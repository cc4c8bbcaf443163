/** Test writes to a volume. */
import { constants } from 'node:fs';
import { open, rm, type FileHandle } from 'node:fs/promises';
import { join } from 'node:path';
import { hasCode } from './errors.js';
import { writeFully } from './file-io.js';

/** `O_DIRECTORY` differs between architectures. */
const O_TMPFILE = 0o20_000_000 | constants.O_DIRECTORY;

/** Too large to be stored in an inode, so it needs a block. */
export const PROBE_DATA: Buffer = Buffer.alloc(4_096, 1);

/** Creates a file without a name, which other programs never see and a crash cannot leave behind. */
export async function createUnnamed(directory: string): Promise<FileHandle> {
  try {
    return await open(directory, O_TMPFILE | constants.O_WRONLY, 0o600);
  } catch (error) {
    if (!hasCode(error, 'ENOTSUP') && !hasCode(error, 'EISDIR')) throw error;
  }
  const path = join(directory, `.paxosd-probe-${process.pid}`);
  const file = await open(path, constants.O_CREAT | constants.O_WRONLY | constants.O_NOFOLLOW, 0o600);
  await rm(path).catch(() => undefined);
  return file;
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
