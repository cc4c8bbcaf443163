import { describeError } from '../common/errors.js';
import type { Log } from '../common/logging.js';
import type { Storage } from '../journal/storage.js';
import { appPath, objectsPath, readSnapshot, snapshotsPath } from './files.js';
import { DAMAGED_SUFFIX, MIN_SPARSE_BYTES, ObjectDirectory } from './object-directory.js';
import type { DownloadOptions, ObjectSource } from './object-download.js';
import type { ObjectFault } from './object-reader.js';
import { PARTIAL_SUFFIX } from './object-writer.js';
import {
  MAX_REQUEST_OBJECTS,
  objectsNamed,
  sizeInName,
  visitObjectList,
  type SnapshotObject,
} from './objects.js';
import type { ObjectTotals } from './text.js';

export interface ObjectFetch extends DownloadOptions {
  /** The sources of the objects of the named snapshot, in order of preference. */
  readonly sources: (snapshot: string) => readonly ObjectSource[];
}

interface Survey {
  count: number;
  /** The size of the objects that are present. */
  bytes: number;
  /** Those of them that may be sparse. */
  readonly large: string[];
  readonly missing: string[];
  readonly unverified: string[];
}

/** A received snapshot is intact, but its objects could not be fetched. The transfer can be resumed. */
export class IncompleteSnapshotError extends Error {}

/** The application has saved a snapshot with a damaged object, so its own state is damaged too. */
export class DamagedStateError extends Error {}

/** Verifies, fetches and removes the objects of a node's snapshots (spec.md, "Snapshot objects"). */
export class SnapshotObjects {
  readonly files: ObjectDirectory;

  constructor(
    private readonly storage: Storage,
    private readonly directory: string,
    private readonly log: Log,
  ) {
    this.files = new ObjectDirectory(storage, objectsPath(directory));
  }

  /** Describes the damage in the two files of a complete snapshot; undefined if they are intact. */
  async faultOf(snapshot: string): Promise<string | undefined> {
    const contents = await readSnapshot(this.storage, this.directory, snapshot);
    return typeof contents === 'string' ? contents : undefined;
  }

  /** Lists are streamed and names are parsed only as needed, because a snapshot may have a million. */
  async #visit(snapshot: string, visit: (name: string) => unknown): Promise<void> {
    await visitObjectList(this.storage, appPath(this.directory, snapshot), visit);
  }

  /** Removes the objects of `snapshots` from `files`. Resolves to the damage, if one of the lists has any. */
  async #subtract(files: Set<string>, snapshots: readonly string[]): Promise<string | undefined> {
    let damage: string | undefined;
    for (const snapshot of snapshots) {
      const fault = await this.faultOf(snapshot);
      if (fault !== undefined) damage = `the snapshot ${snapshot} is damaged: ${fault}`;
      else await this.#visit(snapshot, (name) => files.delete(name));
    }
    return damage;
  }

  /**
   * Finds the objects of a snapshot that are missing, and those that are unverified: none of the `earlier`
   * snapshots names them, or they were found damaged since.
   */
  async survey(snapshot: string, earlier: readonly string[] = []): Promise<Survey> {
    const files = await this.files.list();
    const unverified = new Set(files);
    await this.#subtract(unverified, earlier);
    for (const file of files) {
      if (file.endsWith(DAMAGED_SUFFIX)) unverified.add(file.slice(0, -DAMAGED_SUFFIX.length));
    }
    const found: Survey = { count: 0, bytes: 0, large: [], missing: [], unverified: [] };
    await this.#visit(snapshot, (name) => {
      found.count++;
      if (!files.has(name)) return void found.missing.push(name);
      const size = sizeInName(name);
      found.bytes += size;
      if (size >= MIN_SPARSE_BYTES) found.large.push(name);
      if (unverified.has(name)) found.unverified.push(name);
    });
    return found;
  }

  /**
   * Checks a snapshot that the application has just saved: all objects must exist, and new ones be intact.
   */
  async checkSaved(snapshot: string, earlier: readonly string[]): Promise<ObjectTotals> {
    const { count, bytes, large, missing, unverified } = await this.survey(snapshot, earlier);
    if (missing[0] !== undefined) {
      throw new Error(`the snapshot object ${this.files.path(missing[0])} is missing`);
    }
    const [fault] = await this.verify(unverified);
    if (fault !== undefined) throw new DamagedStateError(fault.message);
    const new_bytes = unverified.reduce((sum, name) => sum + sizeInName(name), 0);
    return {
      count,
      bytes: bytes - (await this.files.holeBytes(large)),
      new_bytes: new_bytes - (await this.files.holeBytes(unverified)),
    };
  }

  /** Fetches `objects`, which are all that the snapshot lacks. `totals` are those of the snapshot. */
  async fetch(
    snapshot: string,
    totals: ObjectTotals | undefined,
    objects: readonly SnapshotObject[],
    fetch: ObjectFetch,
  ): Promise<void> {
    let allocated_bytes: number | undefined;
    if (totals !== undefined && objects.some(({ size }) => size >= MIN_SPARSE_BYTES)) {
      const { bytes, large } = await this.survey(snapshot);
      allocated_bytes = totals.bytes - bytes + (await this.files.holeBytes(large));
    }
    await this.files.fetch(objects, fetch.sources(snapshot), { ...fetch, allocated_bytes });
  }

  /** Fetches the missing objects of a received snapshot, and replaces unverified ones that are damaged. */
  async complete(
    snapshot: string,
    totals: ObjectTotals,
    earlier: readonly string[],
    fetch: ObjectFetch,
  ): Promise<void> {
    try {
      const { missing, unverified } = await this.survey(snapshot, earlier);
      await this.fetch(snapshot, totals, objectsNamed(missing), fetch);
      const damaged = (await this.verify(unverified, fetch.signal)).map(({ object }) => object);
      if (damaged.length > 0) await this.fetch(snapshot, totals, damaged, fetch);
    } catch (error) {
      throw new IncompleteSnapshotError(describeError(error), { cause: error });
    }
  }

  /** Reads the objects, quarantines the damaged ones, and returns those and the missing ones. */
  async verify(names: readonly string[], signal?: AbortSignal): Promise<ObjectFault[]> {
    const faults: ObjectFault[] = [];
    for (let first = 0; first < names.length; first += MAX_REQUEST_OBJECTS) {
      const objects = objectsNamed(names.slice(first, first + MAX_REQUEST_OBJECTS));
      faults.push(...(await this.files.verify(objects, signal)));
    }
    for (const { object, file = '', message: reason } of faults.filter(({ is_missing }) => !is_missing)) {
      const text = 'a snapshot object is damaged; renaming it to *.bad';
      this.log('error', 'snapshot-object-damaged', text, { file, reason });
      await this.files.quarantine(object);
    }
    return faults;
  }

  /** Reads all objects of a snapshot, and changes nothing. */
  async areIntact(snapshot: string): Promise<boolean> {
    const { missing, unverified } = await this.survey(snapshot);
    if (missing.length > 0) return false;
    const faults = await this.files.verify(objectsNamed(unverified));
    return faults.length === 0;
  }

  /**
   * Removes the objects that neither one of `snapshots` nor the verified list of `incoming` names. Removes
   * nothing unless every list is readable.
   */
  async collect(snapshots: readonly string[], mayContinue: () => boolean, incoming?: string): Promise<void> {
    try {
      // Removed snapshots must not reappear without their objects after a crash.
      await this.storage.syncDirectory(snapshotsPath(this.directory));
      const unused = await this.files.list();
      const fault = await this.#subtract(unused, snapshots);
      if (fault !== undefined) throw new Error(fault);
      if (incoming !== undefined) {
        await this.#visit(incoming, (name) => {
          unused.delete(name);
          unused.delete(name + PARTIAL_SUFFIX);
        });
      }
      await this.files.collect(unused, mayContinue);
    } catch (error) {
      this.log('warn', 'snapshot-left', `cannot remove unused snapshot objects: ${describeError(error)}`);
    }
  }
}
