import { join } from 'node:path';
import { RunningChecksum } from '../common/block-checksum.js';
import { hasCode } from '../common/errors.js';
import { changedRuns, nextRead } from '../common/holes.js';
import { removeIfExists } from '../journal/segment.js';
import { writeFully, type Storage, type StorageFile } from '../journal/storage.js';
import { objectName, type SnapshotObject } from './objects.js';
import { PART_BYTES } from './text.js';

/** The suffix of an object that is being received. */
export const PARTIAL_SUFFIX = '.part';

/** A large object is flushed at this interval, so that its last flush does not delay the journal's. */
const FLUSH_INTERVAL_BYTES = 16 * 1024 * 1024;

/** The partial files whose flush has failed and that could not be removed. They are never resumed. */
const unflushable = new Set<string>();

/**
 * Writes one object, with holes for its zeros. It gets its final name only when it is verified and its
 * contents are durable.
 */
export class ObjectWriter {
  readonly #path: string;
  #file: StorageFile | undefined;
  #checksum = new RunningChecksum();
  #unflushed_bytes = 0;
  /** The length of the file, which lacks trailing zeros. */
  #file_bytes = 0;

  constructor(
    private readonly storage: Storage,
    directory: string,
    readonly object: SnapshotObject,
  ) {
    this.#path = join(directory, objectName(object));
  }

  /** The number of bytes received. */
  get offset(): number {
    return this.#checksum.size;
  }

  get #partial(): string {
    return this.#path + PARTIAL_SUFFIX;
  }

  /**
   * Continues after the bytes of an earlier attempt, and returns their space. If a crash has torn them,
   * `commit` rejects.
   */
  async resume(): Promise<number> {
    if (unflushable.has(this.#partial)) return 0;
    const file = await this.storage.open(this.#partial, 'write');
    this.#file = file;
    if (file.size > this.object.size) return this.close().then(() => 0);
    const buffer = Buffer.allocUnsafe(PART_BYTES);
    for (;;) {
      const length = await file.read(buffer, this.offset);
      if (length === 0) break;
      const bytes = buffer.subarray(0, length);
      const next = nextRead(bytes, this.offset, file.size, (at) => file.nextData?.(at) ?? at);
      this.#checksum.add(bytes);
      this.skip(next - this.offset);
    }
    this.#file_bytes = file.size;
    return (await this.storage.allocatedBytes?.(this.#partial)) ?? file.size;
  }

  /** Leaves a hole. */
  skip(length: number): void {
    this.#checksum.skip(length);
  }

  async write(bytes: Buffer): Promise<void> {
    this.#file ??= await this.#create();
    const file = this.#file;
    for (const [offset, run] of changedRuns(bytes, this.offset)) {
      await writeFully(file, run, offset);
      this.#file_bytes = offset + run.length;
      this.#unflushed_bytes += run.length;
    }
    this.#checksum.add(bytes);
    if (this.#unflushed_bytes < FLUSH_INTERVAL_BYTES) return;
    this.#unflushed_bytes = 0;
    await file.datasync().catch((error: unknown) => this.#discard(error));
  }

  /** The kernel reports a failed writeback once, so a resumed download would take the file for durable. */
  async #discard(flush_error: unknown): Promise<never> {
    await removeIfExists(this.storage, this.#partial).catch(() => unflushable.add(this.#partial));
    throw flush_error;
  }

  async #create(): Promise<StorageFile> {
    try {
      return await this.storage.open(this.#partial, 'create');
    } catch (error) {
      if (!hasCode(error, 'EEXIST')) throw error;
      await this.storage.remove(this.#partial);
      unflushable.delete(this.#partial);
      return this.storage.open(this.#partial, 'create');
    }
  }

  /**
   * Writes the last bytes. Resolves to false, and removes the file, if the checksum is wrong. Without
   * `flush`, the caller calls `publish` later.
   */
  async commit(bytes: Buffer, flush?: (file: StorageFile) => Promise<void>): Promise<boolean> {
    let is_intact: boolean;
    try {
      this.#file ??= await this.#create();
      const file = this.#file;
      await this.write(bytes);
      if (this.#file_bytes < this.offset) await writeFully(file, Buffer.alloc(1), this.offset - 1);
      is_intact = this.#checksum.checksum === this.object.checksum;
      if (is_intact) await flush?.(file).catch((error: unknown) => this.#discard(error));
    } finally {
      await this.close();
    }
    if (!is_intact) await removeIfExists(this.storage, this.#partial);
    else if (flush !== undefined) await this.storage.rename(this.#partial, this.#path);
    return is_intact;
  }

  /** Flushes a committed object and gives it its name. The caller flushes the directory. */
  async publish(): Promise<void> {
    const file = await this.storage.open(this.#partial, 'write');
    try {
      await file.sync().catch((error: unknown) => this.#discard(error));
    } finally {
      await file.close();
    }
    await this.storage.rename(this.#partial, this.#path);
  }

  async close(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    await file?.close();
  }
}
