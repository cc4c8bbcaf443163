/**
 * The random id of a data directory that waits for `--auto-init`. It distinguishes a founder that has
 * restarted from one that has lost its volume. A directory that has the id has never voted, because a node
 * removes it first.
 */
import { randomBytes } from 'node:crypto';
import { open, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { pathExists, writeFully } from '../common/file-io.js';
import { disk, readSmallFile, unwritable } from './storage.js';

export const VOLUME_ID_NAME = 'volume-id';

const ID_BYTES = 16;
const ID_LENGTH = 2 * ID_BYTES;

export function isVolumeId(value: unknown): value is string {
  return typeof value === 'string' && value.length === ID_LENGTH && /^[0-9a-f]+$/.test(value);
}

/**
 * Returns the id of an existing directory once it is durable. A torn id was never returned, so it is
 * replaced.
 */
export async function ensureVolumeId(directory: string): Promise<string> {
  const path = join(directory, VOLUME_ID_NAME);
  const stored = await readSmallFile(disk, path, ID_LENGTH);
  const id = isVolumeId(stored) ? stored : randomBytes(ID_BYTES).toString('hex');
  try {
    // A stored id is written again, because its flush may have failed.
    const file = await open(path, stored === undefined ? 'wx' : 'r+', 0o640);
    try {
      await writeFully(file.fd, Buffer.from(id), 0);
      await file.sync();
    } finally {
      await file.close();
    }
    await disk.syncDirectory(directory);
  } catch (error) {
    throw unwritable(path, error);
  }
  return id;
}

export async function removeVolumeId(directory: string): Promise<void> {
  const path = join(directory, VOLUME_ID_NAME);
  try {
    if (!pathExists(path)) return;
    await unlink(path);
    await disk.syncDirectory(directory);
  } catch (error) {
    throw unwritable(path, error);
  }
}
