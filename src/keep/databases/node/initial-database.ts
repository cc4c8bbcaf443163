/**
 * Tracks which databases of `--keep FILE` this machine has until the log has one, so that the first primary
 * is a member that has them. Members compare digests of the committed contents, which are computed in the
 * background.
 *
 * An empty digest means that the database does not exist here. One that is changing or unreadable is never
 * reported as absent, and a reading is discarded when a poll finds that the files have changed.
 */
import { createHash } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describeError } from '../../../common/errors.js';
import { KeepError } from '../../common/errors.js';
import { isPlaceholder } from '../../legacy/placeholder.js';
import { committedBlocks, filesAt } from '../../sqlite/committed-state.js';
import { resolveLinks, sizeOf, stampAt } from '../../sqlite/paths.js';

const GIB = 2 ** 30;

/** The limit on an initial database, all of which passes through the log. */
export const MAX_FIRST_BYTES = 8 * GIB;

/** Replaces the digest of a database that has changed since it was last read, or cannot be read. */
const CHANGING = 'changing';

/** A changed database is read again once it has been unchanged for this long. */
const QUIET_MS = 500;

/** A failed reading is repeated after this time. It may have read gigabytes before it failed. */
const RETRY_MS = 5_000;

/**
 * Returns a digest of the committed state of a database, including its WAL, or an empty string if there is no
 * database. Rejects with a `KeepError` if it is too large.
 */
export async function digestOf(path: string, signal: AbortSignal): Promise<string> {
  if (!hasDatabase(path)) return '';
  const bytes = sizeOf(path) + sizeOf(`${path}-wal`);
  if (bytes > MAX_FIRST_BYTES) {
    throw new KeepError(
      'unsupported',
      `${path} is ${(bytes / GIB).toFixed(1)} GiB, but the limit for an initial database is ${MAX_FIRST_BYTES / GIB} GiB. ` +
        'Replicate its directory with --keep DIR, which has no such limit.',
    );
  }
  const hash = createHash('sha256');
  for (const block of committedBlocks(filesAt(path))) {
    hash.update(block);
    await nextTurn();
    signal.throwIfAborted();
  }
  return hash.digest('hex').slice(0, 16);
}

function hasDatabase(path: string): boolean {
  return sizeOf(path) > 0 && !isPlaceholder(path);
}

export class InitialDatabases {
  #stamps: string | undefined;
  #read_ms = Infinity;
  #reading = new AbortController();
  /** One digest for each database, separated by commas. */
  digests = '';
  /** Whether `digests` describes the files as they are now. */
  is_settled = false;
  /** Why the databases cannot be used; undefined if they can. */
  problem: string | undefined;

  /** `paths` may contain links. `may_read` is false on the primary, whose program is writing the files. */
  poll(paths: readonly string[], may_read: boolean, now_ms = performance.now()): void {
    try {
      this.#poll(
        paths.map((path) => resolveLinks(path)),
        may_read,
        now_ms,
      );
    } catch (error) {
      // A database that cannot be examined is reported as present. Otherwise the cluster would start without
      // a database that only this machine has.
      this.stop();
      this.#stamps = undefined;
      this.digests = paths.map(() => CHANGING).join();
      this.is_settled = false;
      this.problem = describeError(error);
    }
  }

  #poll(paths: readonly string[], may_read: boolean, now_ms: number): void {
    const stamps = paths
      .flatMap((path) => [stampAt(path), sizeOf(`${path}-wal`) > 0 ? stampAt(`${path}-wal`) : ''])
      .join();
    if (stamps !== this.#stamps) {
      this.#read_ms = now_ms + (this.#stamps === undefined ? 0 : QUIET_MS);
      this.#stamps = stamps;
      this.stop();
      this.digests = paths.map((path) => (hasDatabase(path) ? CHANGING : '')).join();
      this.is_settled = false;
      this.problem = undefined;
    }
    if (!may_read || now_ms < this.#read_ms) return;
    this.#read_ms = Infinity;
    this.#reading = new AbortController();
    void this.#read(paths, this.#reading.signal);
  }

  async #read(paths: readonly string[], signal: AbortSignal): Promise<void> {
    try {
      const digests = await Promise.all(paths.map((path) => digestOf(path, signal)));
      if (signal.aborted) return;
      this.digests = digests.join();
      this.is_settled = true;
      this.problem = undefined;
    } catch (error) {
      if (signal.aborted) return;
      this.problem = describeError(error);
      this.#read_ms = performance.now() + RETRY_MS;
    }
  }

  stop(): void {
    this.#reading.abort();
  }
}
