import { join } from 'node:path';
import { RunningChecksum } from '../common/block-checksum.js';
import { hasCode } from '../common/errors.js';
import { removeIfExists } from '../journal/segment.js';
import { writeFully, type Storage, type StorageFile } from '../journal/storage.js';
import { objectName, type SnapshotObject } from './objects.js';
import { PART_BYTES } from './text.js';

/** The suffix of an object that is being received. */
export const PARTIAL_SUFFIX = '.part';

/** A large object is flushed at this interval, so that its last flush does not delay the journal's. */
const FLUSH_INTERVAL_BYTES = 16 * 1024 * 1024;

/** Writes one object. It gets its final name only when it is verified and its contents are durable. */
export class ObjectWriter {
  readonly #path: string;
  #file: StorageFile | undefined;
  #checksum = new RunningChecksum();
  #flushed_bytes = 0;

  constructor(
    private readonly storage: Storage,
    directory: string,
    readonly object: SnapshotObject,
  ) {
    this.#path = join(directory, objectName(object));
  }

  /** The number of bytes written. */
  get offset(): number {
    return this.#checksum.size;
  }

  get #partial(): string {
    return this.#path + PARTIAL_SUFFIX;
  }

  /** Continues after the bytes of an earlier attempt. If a crash has torn them, `commit` rejects. */
  async resume(): Promise<void> {
    const file = (this.#file = await this.storage.open(this.#partial, 'write'));
    if (file.size > this.object.size) return this.close();
    const buffer = Buffer.allocUnsafe(PART_BYTES);
    for (let length = await file.read(buffer, 0); length > 0; length = await file.read(buffer, this.offset))
      this.#checksum.add(buffer.subarray(0, length));
  }

  async write(bytes: Buffer): Promise<void> {
    const file = (this.#file ??= await this.#create());
    await writeFully(file, bytes, this.offset);
    this.#checksum.add(bytes);
    if (this.offset - this.#flushed_bytes < FLUSH_INTERVAL_BYTES) return;
    this.#flushed_bytes = this.offset;
    await file.datasync();
  }

  async #create(): Promise<StorageFile> {
    try {
      return await this.storage.open(this.#partial, 'create');
    } catch (error) {
      if (!hasCode(error, 'EEXIST')) throw error;
      await this.storage.remove(this.#partial);
      return this.storage.open(this.#partial, 'create');
    }
  }

  /**
   * Writes the last bytes. Resolves to false, and removes the file, if the checksum is wrong. The caller
   * flushes the directory.
   */
  async commit(bytes: Buffer, flush: (file: StorageFile) => Promise<void>): Promise<boolean> {
    let is_intact: boolean;
    try {
      const file = (this.#file ??= await this.#create());
      await this.write(bytes);
      is_intact = this.#checksum.checksum === this.object.checksum;
      if (is_intact) await flush(file);
    } finally {
      await this.close();
    }
    if (is_intact) await this.storage.rename(this.#partial, this.#path);
    else await removeIfExists(this.storage, this.#partial);
    return is_intact;
  }

  async close(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    await file?.close();
  }
}
