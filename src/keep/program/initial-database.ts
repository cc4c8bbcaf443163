import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { pipeline } from 'node:stream/promises';
import { KeepError } from '../common/errors.js';
import { sizeOf } from '../replica/snapshot.js';

const GIB = 2 ** 30;

/** The first start has all of the database pass through the log. */
export const MAX_FIRST_BYTES = 8 * GIB;

/** Read at a time. */
const CHUNK_BYTES = 1 << 20;

/**
 * Says which database lies at this path before the log has any. Two with other contents have other digests; empty if there is no file, or
 * nothing in it. Reads all of it, so rejects when `signal` says that nobody needs to know. Rejects with a KeepError if it is too large.
 */
export async function digestOf(path: string, signal: AbortSignal): Promise<string> {
  const bytes = sizeOf(path) + sizeOf(`${path}-wal`);
  if (sizeOf(path) === 0) return '';
  if (bytes > MAX_FIRST_BYTES) {
    throw new KeepError(
      'unsupported',
      `${path} has ${(bytes / GIB).toFixed(1)} GiB, and a program can be kept that begins with ${MAX_FIRST_BYTES / GIB} GiB at most. ` +
        'Take what is old out of the database, by VACUUM at the end, or run the program without paxosd.',
    );
  }
  const hash = createHash('sha256');
  await pipeline(createReadStream(path, { highWaterMark: CHUNK_BYTES }), hash, { signal });
  return hash.digest('hex').slice(0, 16);
}
