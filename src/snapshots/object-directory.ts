import { dirname, join } from 'node:path';
import { hasCode } from '../common/errors.js';
import { removeIfExists } from '../journal/segment.js';
import { unreadable, type Storage } from '../journal/storage.js';
import { ObjectDownload, type DownloadOptions, type ObjectSource } from './object-download.js';
import { ObjectFault, ObjectReader } from './object-reader.js';
import { PARTIAL_SUFFIX } from './object-writer.js';
import {
  MAX_REQUEST_OBJECTS,
  objectName,
  parseObjectName,
  parseObjectNames,
  sizeInName,
  type SnapshotObject,
} from './objects.js';

/** The suffix of a damaged object. It may be the only copy, so it is kept until an intact one has arrived. */
export const DAMAGED_SUFFIX = '.bad';

/** Smaller objects count with their size, because a snapshot may have a million. */
export const MIN_SPARSE_BYTES = 1024 * 1024;

/** The object files that the snapshots of one data directory share (spec.md, "Snapshot objects"). */
export class ObjectDirectory {
  /** Downloads run one at a time, because two could write the same file. */
  #downloads: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly storage: Storage,
    readonly directory: string,
  ) {}

  path(name: string): string {
    return join(this.directory, name);
  }

  /** The names of all files. */
  async list(): Promise<Set<string>> {
    try {
      return new Set(await this.storage.list(this.directory));
    } catch (error) {
      if (hasCode(error, 'ENOENT')) return new Set();
      throw unreadable(this.directory, error);
    }
  }

  /** The total size of the holes in the named objects. Missing and unreadable ones have none. */
  async holeBytes(names: readonly string[]): Promise<number> {
    let bytes = 0;
    for (const name of names) {
      const size = sizeInName(name);
      if (size >= MIN_SPARSE_BYTES) {
        bytes += size - ((await this.storage.allocatedBytes?.(this.path(name)).catch(() => size)) ?? size);
      }
    }
    return bytes;
  }

  /** Reads the objects and returns the missing and damaged ones. Rejects on a system error. */
  async verify(
    objects: readonly SnapshotObject[],
    signal?: AbortSignal,
    suffix = '',
  ): Promise<ObjectFault[]> {
    const faults: ObjectFault[] = [];
    for (let first = 0; first < objects.length;) {
      const batch = objects.slice(first, first + MAX_REQUEST_OBJECTS);
      const reader = new ObjectReader(this.storage, this.directory, batch, 0, suffix);
      try {
        while ((await reader.read()).length > 0) {
          signal?.throwIfAborted();
          reader.skipHole();
        }
      } catch (error) {
        if (!(error instanceof ObjectFault)) throw error;
        faults.push(error);
        first++;
      } finally {
        first += reader.count;
        await reader.close();
      }
    }
    return faults;
  }

  reader(objects: readonly SnapshotObject[], offset = 0): ObjectReader {
    return new ObjectReader(this.storage, this.directory, objects, offset);
  }

  /** Serves these objects to the `fetch` of another directory. */
  readonly source: ObjectSource = async ({ names, offset, onBytes }) => {
    const reader = this.reader(parseObjectNames(names), offset);
    try {
      let hole_bytes = 0;
      for (;;) {
        const bytes = await reader.read();
        if (bytes.length === 0) break;
        await onBytes(bytes, hole_bytes);
        hole_bytes = reader.skipHole();
      }
    } finally {
      await reader.close();
    }
  };

  /** Renames a damaged object, so that it counts as missing. */
  async quarantine(object: SnapshotObject): Promise<void> {
    const path = this.path(objectName(object));
    await this.storage.rename(path, path + DAMAGED_SUFFIX).catch((error: unknown) => {
      if (!hasCode(error, 'ENOENT')) throw error;
    });
  }

  /** Downloads those of `objects` that are missing. When this resolves, they are verified and durable. */
  fetch(
    objects: readonly SnapshotObject[],
    sources: readonly ObjectSource[],
    options: DownloadOptions = {},
  ): Promise<void> {
    const download = this.#downloads.then(() => this.#fetch(objects, sources, options));
    this.#downloads = download.catch(() => undefined);
    return download;
  }

  async #fetch(
    objects: readonly SnapshotObject[],
    sources: readonly ObjectSource[],
    options: DownloadOptions,
  ): Promise<void> {
    const { storage, directory } = this;
    await storage.makeDirectory(directory).catch((error: unknown) => {
      if (!hasCode(error, 'EEXIST')) throw error;
    });
    const files = await this.list();
    const missing = lacking(files, objects);
    try {
      if (missing.length > 0) {
        await new ObjectDownload(storage, directory, files, missing, options).run(sources);
      }
    } catch (error) {
      options.signal?.throwIfAborted();
      if (!(await this.#reinstate(missing, options.signal))) throw error;
    }
    // An interrupted download may have left names that are not durable.
    await storage.syncDirectory(directory);
    await storage.syncDirectory(dirname(directory));
    for (const name of missing.map((object) => objectName(object) + DAMAGED_SUFFIX)) {
      if (files.has(name)) await removeIfExists(storage, this.path(name));
    }
  }

  /**
   * Takes back the quarantined files that are intact, because a read error may have ended and no peer has
   * replaced them. Resolves to whether all of `objects` are present.
   */
  async #reinstate(objects: readonly SnapshotObject[], signal: AbortSignal | undefined): Promise<boolean> {
    const files = await this.list();
    const missing = lacking(files, objects);
    const quarantined = missing.filter((object) => files.has(objectName(object) + DAMAGED_SUFFIX));
    const faults = await this.verify(quarantined, signal, DAMAGED_SUFFIX);
    const damaged = new Set(faults.map(({ object }) => object));
    const intact = quarantined.filter((object) => !damaged.has(object));
    for (const object of intact) {
      const path = this.path(objectName(object));
      await this.storage.rename(path + DAMAGED_SUFFIX, path);
    }
    return intact.length === missing.length;
  }

  /** Removes the objects and partial downloads among `unused`, for as long as `mayContinue` holds. */
  async collect(unused: ReadonlySet<string>, mayContinue: () => boolean): Promise<void> {
    for (const file of unused) {
      const name = file.endsWith(PARTIAL_SUFFIX) ? file.slice(0, -PARTIAL_SUFFIX.length) : file;
      if (parseObjectName(name) === undefined) continue;
      if (!mayContinue()) return;
      await removeIfExists(this.storage, this.path(file));
    }
  }
}

function lacking(files: ReadonlySet<string>, objects: readonly SnapshotObject[]): SnapshotObject[] {
  return objects.filter((object) => !files.has(objectName(object)));
}
