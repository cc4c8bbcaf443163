import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { checksumOfBlocks, RunningChecksum } from '../common/block-checksum.js';
import { hasCode } from '../common/errors.js';
import { noteBulkBuffer } from '../common/heap.js';
import { nextRead } from '../common/holes.js';
import { JournalError } from '../journal/journal-error.js';
import { unreadable, type Storage, type StorageFile } from '../journal/storage.js';
import { objectName, type SnapshotObject } from './objects.js';

/** In base64, a chunk fits into a message. */
const CHUNK_BYTES = 512 * 1024;

/** Objects per chunk. This bounds the time between two chunks of small files. */
const MAX_CHUNK_OBJECTS = 64;

/** Synchronous reads yield to the event loop after this time. */
const SLICE_MS = 2;

/** An object file that is missing or does not match its name. */
export class ObjectFault extends JournalError {
  constructor(
    readonly object: SnapshotObject,
    readonly is_missing: boolean,
    path: string,
    why: string,
  ) {
    super(is_missing ? 'missing' : 'corrupt', `the snapshot object ${path} ${why}`, path);
  }
}

/**
 * Reads the concatenated contents of objects and verifies each. The last chunk of a damaged object is never
 * returned.
 */
export class ObjectReader {
  #index = 0;
  #slice_end_ms = 0;
  #file: StorageFile | undefined;
  #checksum = new RunningChecksum();
  /** The length of the hole that follows the last chunk. */
  #hole_bytes = 0;
  /** A failure that is reported after the chunk that precedes it. */
  #failure: JournalError | undefined;
  #reading: Promise<unknown> = Promise.resolve();

  /** `offset` is the start in the first object. If it is positive, only the caller can verify that object. */
  constructor(
    private readonly storage: Storage,
    private readonly directory: string,
    private readonly objects: readonly SnapshotObject[],
    private offset = 0,
    /** Appended to the name of each object's file. */
    private readonly suffix = '',
  ) {}

  /** The number of objects that have been read completely. */
  get count(): number {
    return this.#index;
  }

  /**
   * Returns the next chunk, which is empty at the end. Rejects with an ObjectFault or another JournalError.
   */
  read(): Promise<Buffer> {
    const reading = this.#read();
    this.#reading = reading.catch(() => undefined);
    return reading;
  }

  /**
   * Skips the hole that follows the last chunk, if any, and returns its length. Otherwise it is read as
   * zeros.
   */
  skipHole(): number {
    const length = this.#hole_bytes;
    this.#hole_bytes = 0;
    this.#checksum.skip(length);
    this.offset += length;
    return length;
  }

  async #read(): Promise<Buffer> {
    this.#hole_bytes = 0;
    const chunks: Buffer[] = [];
    let length = 0;
    while (this.#failure === undefined && length < CHUNK_BYTES && chunks.length < MAX_CHUNK_OBJECTS) {
      const object = this.objects[this.#index];
      if (object === undefined) break;
      const path = join(this.directory, objectName(object) + this.suffix);
      try {
        if (performance.now() > this.#slice_end_ms) await this.#yield();
        const capacity = CHUNK_BYTES - length;
        const bytes =
          this.#readSmall(object, path, capacity) ?? (await this.#readFrom(object, path, capacity));
        if (bytes.length > 0) chunks.push(bytes);
        length += bytes.length;
      } catch (error) {
        this.#failure = failureOf(object, path, error);
      }
    }
    if (length === 0 && this.#failure !== undefined) throw this.#failure;
    noteBulkBuffer(length);
    return chunks.length === 1 ? (chunks[0] as Buffer) : Buffer.concat(chunks);
  }

  async #yield(): Promise<void> {
    await setImmediate();
    this.#slice_end_ms = performance.now() + SLICE_MS;
  }

  /** Reads a whole object that fits into the chunk. Returns undefined if `#readFrom` must be used. */
  #readSmall(object: SnapshotObject, path: string, max_bytes: number): Buffer | undefined {
    if (this.storage.readNow === undefined || this.offset > 0 || object.size > max_bytes) return undefined;
    const buffer = Buffer.allocUnsafe(object.size);
    const bytes = buffer.subarray(0, this.storage.readNow(path, buffer));
    // `#readFrom` describes the damage.
    if (bytes.length !== object.size || checksumOfBlocks(bytes, 0) !== object.checksum) return undefined;
    this.#index++;
    return bytes;
  }

  async #readFrom(object: SnapshotObject, path: string, max_bytes: number): Promise<Buffer> {
    this.#file ??= await this.storage.open(path, 'read');
    const file = this.#file;
    const bytes = Buffer.allocUnsafe(Math.max(0, Math.min(max_bytes, object.size - this.offset)));
    if (file.size < object.size || (await file.read(bytes, this.offset)) < bytes.length) {
      throw new ObjectFault(object, false, path, 'has the wrong size');
    }
    this.#checksum.add(bytes);
    const next = nextRead(bytes, this.offset, object.size, (at) => file.nextData?.(at) ?? at);
    this.offset += bytes.length;
    this.#hole_bytes = next - this.offset;
    if (this.offset < object.size) return bytes;
    if (this.#checksum.size === object.size && this.#checksum.checksum !== object.checksum) {
      throw new ObjectFault(object, false, path, 'has the wrong checksum');
    }
    this.#file = undefined;
    this.#checksum = new RunningChecksum();
    this.offset = 0;
    this.#index++;
    await file.close();
    return bytes;
  }

  /** Idempotent. A read in progress completes first, so that it cannot leave a file open. */
  async close(): Promise<void> {
    this.#failure ??= new JournalError('unreadable', 'the object transfer was cancelled');
    await this.#reading;
    const file = this.#file;
    this.#file = undefined;
    await file?.close();
  }
}

function failureOf(object: SnapshotObject, path: string, error: unknown): JournalError {
  if (error instanceof JournalError) return error;
  if (hasCode(error, 'ENOENT')) return new ObjectFault(object, true, path, 'is missing');
  // A bad sector destroys one object, which another node can replace.
  if (hasCode(error, 'EIO')) return new ObjectFault(object, false, path, 'cannot be read: I/O error');
  return unreadable(path, error);
}
