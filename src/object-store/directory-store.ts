import { randomBytes } from 'node:crypto';
import { link, mkdir, open, readdir, rename, rm, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';

import { describeError, errorCode, hasCode } from '../common/errors.js';
import { readWholeFile } from '../common/file-io.js';
import { FILE_SYSTEM_ENTRIES } from '../common/file-system-entries.js';
import {
  checkKey,
  noRequests,
  StoreError,
  type Listing,
  type ObjectStore,
  type Operation,
  type PutOptions,
  type PutResult,
  type RequestOptions,
  type StoredObject,
} from './object-store.js';

/** No key starts with a dot, so a temporary file is never mistaken for an object. */
const TEMPORARY = '.upload-';
/** A temporary file of this age was left by a crash. */
const ABANDONED_MS = 24 * 3_600_000;
/** An operation is not retried, because a file system that hangs would block another thread each time. */
const TIMEOUT_MS = 60_000;
/** The files that a listing examines at a time. More are no faster, and would delay uploads. */
const STAT_BATCH = 16;

/** Creates the directory of a store durably. Returns whether it was missing. */
export async function createStoreDirectory(path: string): Promise<boolean> {
  const created = await mkdir(path, { recursive: true, mode: 0o750 });
  if (created === undefined) return false;
  for (let child = path; child.length >= created.length; child = dirname(child)) {
    await syncDirectory(dirname(child));
  }
  return true;
}

/**
 * Stores each object as a file, written by flush and rename. `put` creates only the last directory of a key,
 * and never the store's own, so that nothing is written below a mount point while its file system is missing.
 */
export class DirectoryStore implements ObjectStore {
  readonly is_directory = true;
  readonly requests = noRequests();
  /** The directories whose flush has failed. Their new names are visible, but may not be durable. */
  readonly #unflushed = new Set<string>();

  constructor(readonly url: string) {}

  put(key: string, body: Uint8Array, options: PutOptions = {}): Promise<PutResult> {
    return this.#run('put', key, options, async () => {
      const path = join(this.url, checkKey(key));
      const directory = dirname(path);
      if (key.includes('/') && (await createSubdirectory(directory))) await this.#flush(dirname(directory));
      await this.#repeatFlushes();
      const temporary = join(directory, TEMPORARY + randomBytes(8).toString('hex'));
      try {
        const file = await open(temporary, 'wx', 0o640);
        await file
          .writeFile(body)
          .then(() => file.sync())
          .finally(() => file.close());
        await (options.if_absent ? link : rename)(temporary, path);
        await this.#flush(directory);
      } catch (error) {
        if (options.if_absent && hasCode(error, 'EEXIST')) return 'exists';
        throw error;
      } finally {
        await rm(temporary, { force: true });
      }
      return 'stored';
    });
  }

  get(key: string, options: RequestOptions = {}): Promise<Buffer | undefined> {
    return this.#run('get', key, options, async () => {
      const body = await readWholeFile(join(this.url, checkKey(key))).catch(ifMissing);
      if (body === undefined) await stat(this.url);
      return body;
    });
  }

  list(prefix: string, options: RequestOptions = {}): Promise<Listing> {
    return this.#run('list', prefix, options, async (onProgress) => {
      const objects: StoredObject[] = [];
      await stat(this.url);
      await this.#walk('', prefix, objects, onProgress);
      await this.#repeatFlushes();
      return { objects: objects.sort((a, b) => (a.key < b.key ? -1 : 1)), date_ms: Date.now() };
    });
  }

  delete(key: string, options: RequestOptions = {}): Promise<void> {
    return this.#run('delete', key, options, () => rm(join(this.url, checkKey(key)), { force: true }));
  }

  async #flush(directory: string): Promise<void> {
    try {
      await syncDirectory(directory);
    } catch (error) {
      this.#unflushed.add(directory);
      throw error;
    }
  }

  async #repeatFlushes(): Promise<void> {
    for (const directory of this.#unflushed) {
      await syncDirectory(directory).catch(ifMissing);
      this.#unflushed.delete(directory);
    }
  }

  async #walk(
    directory: string,
    prefix: string,
    objects: StoredObject[],
    onProgress: () => void,
  ): Promise<void> {
    const entries = await readdir(join(this.url, directory), { withFileTypes: true }).catch(ifMissing);
    const files: string[] = [];
    for (const entry of entries ?? []) {
      const key = directory + entry.name;
      if (!entry.isDirectory()) {
        if (key.startsWith(prefix)) files.push(key);
        continue;
      }
      const is_relevant = key.startsWith(prefix) || prefix.startsWith(`${key}/`);
      if (is_relevant && !FILE_SYSTEM_ENTRIES.includes(entry.name)) {
        await this.#walk(`${key}/`, prefix, objects, onProgress);
      }
    }
    for (let first = 0; first < files.length; first += STAT_BATCH) {
      onProgress();
      await Promise.all(files.slice(first, first + STAT_BATCH).map((key) => this.#listFile(key, objects)));
    }
  }

  /** Adds a file to `objects`, unless it is temporary or has been deleted. */
  async #listFile(key: string, objects: StoredObject[]): Promise<void> {
    const path = join(this.url, key);
    const stats = await stat(path).catch(ifMissing);
    if (stats === undefined) return;
    if (!basename(key).startsWith(TEMPORARY)) objects.push({ key, bytes: stats.size });
    else if (Date.now() - stats.mtimeMs > ABANDONED_MS) await rm(path).catch(() => undefined);
  }

  /**
   * Applies the deadline, because a network file system can hang. `onProgress` restarts it, so that a large
   * store can be listed.
   */
  async #run<T>(
    operation: Operation,
    key: string,
    options: RequestOptions,
    act: (onProgress: () => void) => Promise<T>,
  ): Promise<T> {
    const { signal } = options;
    const failure = (cause: string, code: string, is_transient = false): StoreError =>
      new StoreError(`cannot ${operation} ${join(this.url, key)}: ${cause}`, code, is_transient);
    if (signal?.aborted) throw failure('the operation was aborted', 'Aborted');
    this.requests[operation]++;
    let timer: NodeJS.Timeout | undefined;
    const deadline = new Promise<never>((_, reject) => {
      timer = setTimeout(
        () => reject(failure(`no result within ${TIMEOUT_MS} ms`, 'Timeout', true)),
        TIMEOUT_MS,
      );
    });
    try {
      return await Promise.race([act(() => timer?.refresh()), deadline]);
    } catch (error) {
      if (error instanceof StoreError) throw error;
      const advice = hasCode(error, 'ENOENT') ? '. Check that its file system is mounted' : '';
      throw failure(describeError(error) + advice, errorCode(error as Error));
    } finally {
      clearTimeout(timer);
    }
  }
}

function ifMissing(error: unknown): undefined {
  if (!hasCode(error, 'ENOENT')) throw error;
}

/** Returns whether it was missing. */
async function createSubdirectory(path: string): Promise<boolean> {
  try {
    await mkdir(path, { mode: 0o750 });
  } catch (error) {
    if (hasCode(error, 'EEXIST')) return false;
    throw error;
  }
  return true;
}

async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, 'r');
  await directory.sync().finally(() => directory.close());
}
