import { describeError } from '../common/errors.js';
import { noteBulkBuffer } from '../common/heap.js';
import { JournalError } from '../journal/journal-error.js';
import { unwritable, type Storage, type StorageFile } from '../journal/storage.js';
import { ObjectWriter, PARTIAL_SUFFIX } from './object-writer.js';
import { bytesOf, MAX_REQUEST_OBJECTS, objectName, type SnapshotObject } from './objects.js';

export interface ObjectRequest {
  readonly names: readonly string[];
  /** The start in the first object. */
  readonly offset: number;
  /**
   * Receives the concatenated contents: `hole_bytes` zeros, then `bytes`. The source must await each call,
   * also before it settles.
   */
  readonly onBytes: (bytes: Buffer, hole_bytes?: number) => Promise<void>;
  readonly signal?: AbortSignal | undefined;
}

/** Delivers the requested objects, or a prefix of them and then rejects. */
export type ObjectSource = (request: ObjectRequest) => Promise<void>;

export interface DownloadOptions {
  readonly signal?: AbortSignal | undefined;
  /** The space that the missing objects are expected to need. Sparse ones need less than their size. */
  readonly allocated_bytes?: number | undefined;
  /** Reports the progress on the objects that were missing at the start. */
  readonly onProgress?: (bytes: number, total_bytes: number) => void;
}

/**
 * Files that are flushed concurrently, so that the file system can combine the flushes. One of the four
 * threads of Node.js remains for the journal.
 */
const CONCURRENT_FLUSHES = 3;

/** Complete objects that are being written or wait for their flush. Each holds a file descriptor. */
const CONCURRENT_COMMITS = 16;

/** With this many objects, the small ones of each request are flushed together with their file system. */
const BATCHED = { min_objects: 200, max_object_bytes: 1024 * 1024 };

/** A download leaves room for one segment, because a node stops if it cannot extend its journal. */
const RESERVE_BYTES = 16 * 1024 * 1024;

/** The expected space is an estimate, so the free space is checked again after this much data. */
const SPACE_CHECK_INTERVAL_BYTES = 8 * 1024 * 1024;

/** The typical allocation unit of a file system. */
const FILE_OVERHEAD_BYTES = 4_096;

/** Downloads missing objects into a directory. Anything received is kept for the next download. */
export class ObjectDownload {
  /** The objects that remain, by name. */
  readonly #missing: Map<string, SnapshotObject>;
  readonly #total_bytes: number;
  #stored_bytes = 0;
  /** The data received since the last check of the free space. */
  #unchecked_bytes = 0;
  /** The object whose next byte is expected. It stays open across requests. */
  #writer: ObjectWriter | undefined;
  readonly #commits = new Set<Promise<void>>();
  /** The last flush in each of CONCURRENT_FLUSHES queues. */
  readonly #flushes: Promise<unknown>[] = Array.from({ length: CONCURRENT_FLUSHES }, () => Promise.resolve());
  /** The verified objects that wait for a flush of the file system; undefined if each is flushed alone. */
  readonly #batch: ObjectWriter[] | undefined;
  /** Objects that were received with a wrong checksum in the current request. */
  #rejected: string[] = [];
  /** A local failure, which no other source can remedy. */
  #failure: JournalError | undefined;

  /** `files` is the listing of `directory`. */
  constructor(
    private readonly storage: Storage,
    private readonly directory: string,
    private readonly files: ReadonlySet<string>,
    missing: readonly SnapshotObject[],
    private readonly options: DownloadOptions,
  ) {
    this.#missing = new Map(missing.map((object) => [objectName(object), object]));
    this.#total_bytes = bytesOf(missing);
    this.#batch =
      storage.syncFileSystem !== undefined && missing.length >= BATCHED.min_objects ? [] : undefined;
  }

  /** Uses each source until it fails, and rejects after two passes in which none has made progress. */
  async run(sources: readonly ObjectSource[]): Promise<void> {
    try {
      const resumed_bytes = await this.#resume();
      const expected = Math.min(this.#total_bytes, this.options.allocated_bytes ?? Infinity);
      await this.#requireSpace(
        Math.max(0, expected - resumed_bytes) + this.#missing.size * FILE_OVERHEAD_BYTES,
      );
      let furthest = 0;
      // The second pass replaces an object whose resumed part was torn.
      for (let idle = 0; this.#missing.size > 0;) {
        const reasons: string[] = [];
        for (const source of sources) reasons.push(...(await this.#drain(source)));
        const reached = this.#stored_bytes + (this.#writer?.offset ?? 0);
        idle = reached > furthest ? 0 : idle + 1;
        furthest = Math.max(furthest, reached);
        if (idle < 2 || this.#missing.size === 0) continue;
        const why = reasons.join('; ') || 'there is no other member';
        throw new Error(`cannot fetch ${this.#missing.size} objects of the snapshot: ${why}`);
      }
    } finally {
      await this.#writer?.close();
    }
  }

  /**
   * Stores the objects that need no source, and reopens the largest partly received one. Returns its space.
   */
  async #resume(): Promise<number> {
    const objects = [...this.#missing.values()];
    for (const object of objects) if (object.size === 0) await this.#commit(this.#writerFor(object));
    const [partial] = objects
      .filter((object) => object.size > 0 && this.files.has(objectName(object) + PARTIAL_SUFFIX))
      .sort((a, b) => b.size - a.size);
    const writer = partial && this.#writerFor(partial);
    this.#writer = writer;
    const resumed_bytes = (await writer?.resume()) ?? 0;
    if (writer !== undefined && writer.offset === writer.object.size) await this.#commit(writer);
    await this.#settle();
    return resumed_bytes;
  }

  async #requireSpace(bytes: number): Promise<void> {
    const needed = bytes + RESERVE_BYTES;
    const free = (await this.storage.freeBytes?.(this.directory)) ?? Infinity;
    if (free >= needed) return;
    const mebibytes = (bytes: number): string => `${Math.ceil(bytes / 2 ** 20).toLocaleString('en')} MiB`;
    const text =
      `cannot store the objects of the snapshot in ${this.directory}: ${mebibytes(needed)} are needed, ` +
      `but ${mebibytes(free)} are free. Free disk space.`;
    const cause = Object.assign(new Error('not enough free space'), { code: 'ENOSPC' });
    throw Object.assign(new JournalError('unreadable', text, this.directory), { cause });
  }

  /** Requests objects until none is missing or the source fails. Returns the reason of a failure. */
  async #drain(source: ObjectSource): Promise<string[]> {
    const { signal } = this.options;
    while (this.#missing.size > 0) {
      signal?.throwIfAborted();
      const queue = this.#nextRequest();
      const request = { names: queue.map(objectName), offset: this.#writer?.offset ?? 0, signal };
      let reason: string | undefined;
      this.#rejected = [];
      try {
        await source({
          ...request,
          onBytes: (bytes, hole_bytes = 0) => this.#take(queue, bytes, hole_bytes),
        });
        if (queue.length > 0) reason = 'the response is incomplete';
      } catch (error) {
        reason = describeError(error);
      }
      await this.#settle();
      if (this.#rejected.length > 0) reason = `${this.#rejected.join(', ')} arrived with a wrong checksum`;
      if (reason !== undefined) return [reason];
    }
    return [];
  }

  #nextRequest(): SnapshotObject[] {
    const first = this.#writer?.object;
    const objects = first === undefined ? [] : [first];
    for (const object of this.#missing.values()) {
      if (objects.length === MAX_REQUEST_OBJECTS) break;
      if (object !== first) objects.push(object);
    }
    return objects;
  }

  /** Distributes a hole and a chunk among the objects in `queue`, and removes those that it completes. */
  async #take(queue: SnapshotObject[], chunk: Buffer, hole_bytes: number): Promise<void> {
    noteBulkBuffer(chunk.length);
    this.#unchecked_bytes += chunk.length;
    if (this.#unchecked_bytes > SPACE_CHECK_INTERVAL_BYTES) {
      this.#unchecked_bytes = 0;
      await this.#requireSpace(0).catch((error: unknown) => this.#fail(error));
    }
    let hole = hole_bytes;
    let rest = chunk;
    while (hole + rest.length > 0) {
      const [object] = queue;
      if (object === undefined) throw new Error('the response is longer than the requested objects');
      this.#writer ??= this.#writerFor(object);
      const writer = this.#writer;
      const skipped = Math.min(hole, object.size - writer.offset);
      writer.skip(skipped);
      hole -= skipped;
      const bytes = rest.subarray(0, object.size - writer.offset);
      rest = rest.subarray(bytes.length);
      if (writer.offset + bytes.length < object.size) {
        await writer.write(bytes).catch((error: unknown) => this.#fail(error));
      } else {
        queue.shift();
        await this.#commit(writer, bytes);
      }
      if (this.#failure !== undefined) throw this.#failure;
    }
    this.options.onProgress?.(this.#stored_bytes + (this.#writer?.offset ?? 0), this.#total_bytes);
  }

  #writerFor(object: SnapshotObject): ObjectWriter {
    return new ObjectWriter(this.storage, this.directory, object);
  }

  #flush(file: StorageFile): Promise<void> {
    const flush = (this.#flushes.shift() ?? Promise.resolve()).then(() => file.sync());
    this.#flushes.push(flush.catch(() => undefined));
    return flush;
  }

  /** Starts to write the last bytes of an object and commit it. Resolves when there is room for another. */
  async #commit(writer: ObjectWriter, bytes: Buffer = Buffer.alloc(0)): Promise<void> {
    const name = objectName(writer.object);
    this.#writer = undefined;
    const batch = writer.object.size <= BATCHED.max_object_bytes ? this.#batch : undefined;
    const commit: Promise<void> = writer
      .commit(bytes, batch ? undefined : (file) => this.#flush(file))
      .then((is_intact) => {
        if (!is_intact) return void this.#rejected.push(name);
        batch?.push(writer);
        this.#missing.delete(name);
        this.#stored_bytes += writer.object.size;
      })
      .catch((error: unknown) => this.#fail(error))
      .finally(() => this.#commits.delete(commit));
    this.#commits.add(commit);
    if (this.#commits.size >= CONCURRENT_COMMITS) await Promise.race(this.#commits);
  }

  #fail(error: unknown): void {
    this.#failure ??= error instanceof JournalError ? error : unwritable(this.directory, error);
  }

  async #settle(): Promise<void> {
    await Promise.all(this.#commits);
    if (this.#failure === undefined) await this.#publishBatch().catch((error: unknown) => this.#fail(error));
    if (this.#failure !== undefined) throw this.#failure;
  }

  async #publishBatch(): Promise<void> {
    const writers = this.#batch?.splice(0) ?? [];
    if (writers.length > 0) await this.storage.syncFileSystem?.(this.directory);
    while (writers.length > 0) {
      const published = writers.splice(0, CONCURRENT_FLUSHES).map((writer) => writer.publish());
      // After a failure, no rename may still be running when the next download starts.
      await Promise.allSettled(published);
      await Promise.all(published);
    }
  }
}
