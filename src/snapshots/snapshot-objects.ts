import { describeError } from '../common/errors.js';
import type { Log } from '../journal/log.js';
import type { Storage } from '../journal/storage.js';
import { appPath, objectsPath, readSnapshot } from './files.js';
import { ObjectDirectory } from './object-directory.js';
import type { DownloadOptions, ObjectSource } from './object-download.js';
import type { ObjectFault } from './object-reader.js';
import { bytesOf, objectName, readObjectList, type SnapshotObject } from './objects.js';
import type { ObjectTotals } from './text.js';

export interface ObjectFetch extends DownloadOptions {
  /** The sources of the objects of the named snapshot, in order of preference. */
  readonly sources: (snapshot: string) => readonly ObjectSource[];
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

  /** The objects of a complete snapshot, or a string that describes the damage in its two files. */
  async of(snapshot: string): Promise<SnapshotObject[] | string> {
    const contents = await readSnapshot(this.storage, this.directory, snapshot);
    return typeof contents === 'string' ? contents : this.#list(snapshot);
  }

  async #list(snapshot: string): Promise<SnapshotObject[]> {
    return (await readObjectList(this.storage, appPath(this.directory, snapshot))) ?? [];
  }

  /** The names of the objects of `snapshots`. `fault` is set if one of the lists is damaged. */
  async #namesIn(snapshots: readonly string[]): Promise<{ names: Set<string>; fault?: string }> {
    const found: { names: Set<string>; fault?: string } = { names: new Set() };
    for (const snapshot of snapshots) {
      const objects = await this.of(snapshot);
      if (typeof objects === 'string') found.fault = `the snapshot ${snapshot} is damaged: ${objects}`;
      else for (const object of objects) found.names.add(objectName(object));
    }
    return found;
  }

  /**
   * Checks a snapshot that the application has just saved: all its objects must exist, and those that none of
   * the `earlier` snapshots names must be intact.
   */
  async checkSaved(snapshot: string, earlier: readonly string[]): Promise<ObjectTotals> {
    const objects = await this.#list(snapshot);
    const { names } = await this.#namesIn(earlier);
    const fresh = await this.files.unverified(objects, names);
    const [fault] = await this.verify(fresh);
    if (fault !== undefined) throw new DamagedStateError(fault.message);
    const [missing] = await this.files.missing(objects);
    if (missing !== undefined)
      throw new Error(`the snapshot object ${this.files.path(objectName(missing))} is missing`);
    return { count: objects.length, bytes: bytesOf(objects), new_bytes: bytesOf(fresh) };
  }

  /** Fetches the objects of a received snapshot. Files that none of `earlier` names are verified. */
  async complete(snapshot: string, earlier: readonly string[], fetch: ObjectFetch): Promise<void> {
    try {
      const objects = await this.#list(snapshot);
      const unverified = await this.files.unverified(objects, (await this.#namesIn(earlier)).names);
      await this.files.fetch(objects, fetch.sources(snapshot), fetch);
      const faults = await this.verify(unverified, fetch.signal);
      if (faults.length > 0) await this.files.fetch(objects, fetch.sources(snapshot), fetch);
    } catch (error) {
      throw new IncompleteSnapshotError(describeError(error), { cause: error });
    }
  }

  /** Reads the objects, and quarantines and returns the damaged ones. */
  async verify(objects: readonly SnapshotObject[], signal?: AbortSignal): Promise<ObjectFault[]> {
    const faults = (await this.files.verify(objects, signal)).filter(({ is_missing }) => !is_missing);
    for (const { object, file = '', message: reason } of faults) {
      const text = 'a snapshot object is damaged; renaming it to *.bad';
      this.log('error', 'snapshot-object-damaged', text, { file, reason });
      await this.files.quarantine(object);
    }
    return faults;
  }

  /** Removes the objects that none of `snapshots` names. Removes nothing unless every list is readable. */
  async collect(snapshots: readonly string[], mayContinue: () => boolean): Promise<void> {
    try {
      const { names, fault } = await this.#namesIn(snapshots);
      if (fault !== undefined) throw new Error(fault);
      await this.files.collect(names, mayContinue);
    } catch (error) {
      this.log('warn', 'snapshot-left', `cannot remove unused snapshot objects: ${describeError(error)}`);
    }
  }
}
