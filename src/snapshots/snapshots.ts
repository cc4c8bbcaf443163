import type { Log } from '../common/logging.js';
import type { Entry } from '../core/types/ids.js';
import type { Snapshot } from '../core/types/snapshot.js';
import { JournalError } from '../journal/journal-error.js';
import { describeError, hasCode, isOutOfSpace } from '../common/errors.js';
import { removeIfExists } from '../journal/segment.js';
import { unreadable, type Storage } from '../journal/storage.js';
import {
  appPath,
  checksumAppFile,
  entryOfName,
  faultOfAppFile,
  listSnapshotFiles,
  nameOf,
  nodePath,
  partOf,
  readNodePart,
  sealAppFile,
  snapshotsPath,
  unfinishedPath,
  writeNodePart,
} from './files.js';
import { IncomingSnapshot } from './incoming-snapshot.js';
import { OutgoingSnapshot } from './outgoing-snapshot.js';
import { objectName, objectsNamed, type SnapshotObject } from './objects.js';
import { SnapshotObjects, type ObjectFetch } from './snapshot-objects.js';
import type { AppFile, Contents, ObjectTotals } from './text.js';

/**
 * Snapshots to keep. If the newest is damaged, the node replays from the previous one instead of being lost.
 */
export const KEPT_SNAPSHOTS = 2;

/** A complete snapshot under its final name. */
export interface StoredSnapshot {
  readonly name: string;
  readonly entry: Entry;
  /** Path of the application file. */
  readonly app_file: string;
  readonly app_bytes: number;
  /** Absent unless the application file has an object list. */
  readonly objects?: ObjectTotals;
}

/** The size of the application's state in a snapshot. */
export function stateBytes({ app_bytes, objects }: StoredSnapshot): number {
  return app_bytes + (objects?.bytes ?? 0);
}

/** The cost of saving a snapshot, to which objects of earlier snapshots add nothing. */
export function savedBytes({ app_bytes, objects }: StoredSnapshot): number {
  return app_bytes + (objects?.new_bytes ?? 0);
}

type Sizes = Pick<Contents, 'app_bytes' | 'objects'>;

const NO_SOURCES: ObjectFetch = { sources: () => [] };

/** A snapshot from which an application can start, with its cached responses and pending actions. */
export interface Loadable extends StoredSnapshot, Pick<Snapshot, 'answers' | 'open' | 'time_ms'> {}

/** A snapshot being created. The application writes its state to `app_file`. */
export interface Draft {
  readonly name: string;
  readonly entry: Entry;
  readonly app_file: string;
}

export interface SnapshotsOptions {
  readonly storage: Storage;
  /** A node's data directory. */
  readonly directory: string;
  /** Generates eight random hexadecimal digits. */
  readonly randomSuffix: () => string;
  readonly log: Log;
}

/**
 * The snapshots of a node (spec.md, "Snapshots"). A snapshot exists once its node file has its final name,
 * which it gets only when both files are durable. A crash therefore leaves a complete snapshot or none.
 */
export class Snapshots {
  /** Oldest first. */
  #complete: StoredSnapshot[] = [];
  /** Snapshots that could not be read at startup because of a system error. Their contents are unknown. */
  readonly #refused = new Map<string, JournalError>();
  /** Names of snapshots that are being received. */
  readonly #incoming = new Set<string>();
  /** Snapshots whose node file an earlier incarnation left under its temporary name, oldest first. */
  #left: string[] = [];
  /** Whether the snapshot directory is known to be durable. */
  #has_directory = false;
  /** Names of snapshots that are being saved. */
  readonly #drafts = new Set<string>();
  /** Names of snapshots that lack an object. They are neither loaded nor sent until they are repaired. */
  readonly #incomplete = new Set<string>();
  /** Names of snapshots that `prune` has yet to remove, for example after a failure. */
  readonly #unremoved = new Set<string>();
  /** The name of the snapshot that was last opened for a peer. */
  #last_sent: string | undefined;
  #is_rechecking = false;
  #repairs = 0;
  #collecting: Promise<void> | undefined;
  /** Whether other work has prevented or interrupted the last `collect`. */
  #has_uncollected = false;
  readonly objects: SnapshotObjects;

  private constructor(private readonly options: SnapshotsOptions) {
    this.objects = new SnapshotObjects(options.storage, options.directory, options.log);
  }

  /**
   * Finds the snapshots, quarantines damaged ones and removes incomplete ones, except those that `resume`
   * examines. A snapshot that cannot be read because of a system error is left in place and not used until
   * the next start.
   */
  static async open(options: SnapshotsOptions): Promise<Snapshots> {
    const snapshots = new Snapshots(options);
    await snapshots.#find();
    return snapshots;
  }

  get complete(): readonly StoredSnapshot[] {
    return this.#complete;
  }

  /** The snapshots that are not known to lack an object, oldest first. */
  get usable(): readonly StoredSnapshot[] {
    return this.#complete.filter(({ name }) => !this.#incomplete.has(name));
  }

  get newest(): StoredSnapshot | undefined {
    return this.#complete.findLast(({ name }) => !this.#incomplete.has(name));
  }

  get has_objects(): boolean {
    return this.#complete.some(({ objects }) => objects !== undefined);
  }

  get #with_objects(): string[] {
    return this.#complete.filter(({ objects }) => objects !== undefined).map(({ name }) => name);
  }

  async #find(): Promise<void> {
    const { storage, directory } = this.options;
    const files = await listSnapshotFiles(storage, directory);
    const parts = files.flatMap((file) => partOf(file) ?? []);
    const finished = parts.filter(({ part }) => part === 'node').map(({ name }) => name);
    const left = parts.filter(({ name, part }) => part === 'node.new' && !finished.includes(name));
    this.#left = left.map(({ name }) => name).sort();
    for (const { name } of parts) {
      if (!finished.includes(name) && !this.#left.includes(name)) await this.#tryRemove(name);
    }
    // A killed process may have renamed a snapshot without this flush, and the journal is about to depend on it.
    if (finished.length > 0) await storage.syncDirectory(snapshotsPath(directory));
    for (const name of finished.sort()) {
      await removeIfExists(storage, unfinishedPath(directory, name));
      const contents = await this.#read(name).catch((error: unknown) => this.#leave(name, error));
      if (contents === undefined) continue;
      if (typeof contents === 'string') await this.#quarantine(name, contents);
      else this.#add(name, contents);
    }
  }

  /** Records a snapshot as unreadable. Rethrows anything but a JournalError. */
  #leave(name: string, error: unknown): undefined {
    if (!(error instanceof JournalError)) throw error;
    this.#refused.set(name, error);
    this.#logUnreadable(error);
  }

  #logUnreadable({ file = this.options.directory, message: reason }: JournalError): void {
    const text = 'Cannot read a snapshot; leaving its files in place.';
    this.options.log('warn', 'snapshot-unreadable', text, { file, reason });
  }

  /** The error of an unreadable snapshot at `first` or later; undefined if there is none. */
  refusalFrom(first: Entry): JournalError | undefined {
    return [...this.#refused].find(([name]) => entryOfName(name) >= first)?.[1];
  }

  #add(name: string, { app_bytes, objects }: Sizes): StoredSnapshot {
    const stored = {
      name,
      entry: entryOfName(name),
      app_file: appPath(this.options.directory, name),
      app_bytes,
      ...(objects && { objects }),
    };
    this.#complete = [...this.#complete.filter((one) => one.name !== name), stored].sort(
      (a, b) => a.entry - b.entry,
    );
    return stored;
  }

  #read(name: string): Promise<Contents | string> {
    const { storage, directory } = this.options;
    return readNodePart(storage, nodePath(directory, name));
  }

  /** Renames the files of a damaged snapshot to `*.bad`, for inspection by an operator. */
  async #quarantine(name: string, reason: string): Promise<void> {
    const { storage, directory, log } = this.options;
    const file = nodePath(directory, name);
    log('error', 'snapshot-damaged', 'A snapshot is damaged; renaming its files to *.bad.', { file, reason });
    this.#complete = this.#complete.filter((stored) => stored.name !== name);
    for (const path of [file, appPath(directory, name)]) {
      await storage.rename(path, `${path}.bad`).catch((error: unknown) => {
        if (!hasCode(error, 'ENOENT')) throw error;
      });
    }
  }

  /** Reads a snapshot's node file. Rejects with a JournalError if it is damaged or unreadable. */
  async read(stored: StoredSnapshot): Promise<Snapshot> {
    const contents = await this.#read(stored.name);
    if (typeof contents !== 'string') return contents.snapshot;
    const file = nodePath(this.options.directory, stored.name);
    await this.#quarantine(stored.name, contents);
    throw new JournalError('corrupt', `${file} is damaged: ${contents}.`, file);
  }

  /**
   * The newest intact snapshot that satisfies `isWanted`. Damaged ones are quarantined. Rejects with a
   * JournalError if only unreadable snapshots remain, since they may become readable later.
   */
  async newestLoadable(
    isWanted: (stored: StoredSnapshot) => boolean = () => true,
  ): Promise<Loadable | undefined> {
    let refused: JournalError | undefined;
    for (const stored of this.usable.toReversed().filter(isWanted)) {
      try {
        const loadable = await this.#load(stored);
        if (loadable !== undefined) return loadable;
      } catch (error) {
        if (!(error instanceof JournalError)) throw error;
        this.#logUnreadable(error);
        refused ??= error;
      }
    }
    if (refused !== undefined) throw refused;
    return undefined;
  }

  async #load(stored: StoredSnapshot): Promise<Loadable | undefined> {
    const contents = await this.#read(stored.name);
    const fault =
      typeof contents === 'string'
        ? contents
        : await faultOfAppFile(this.options.storage, stored.app_file, contents);
    if (fault === undefined && typeof contents !== 'string') {
      const { answers, open, time_ms } = contents.snapshot;
      return { ...stored, answers, ...(open && { open }), ...(time_ms !== undefined && { time_ms }) };
    }
    await this.#quarantine(stored.name, fault ?? '');
    return undefined;
  }

  /**
   * Fetches the missing objects of all snapshots. A snapshot that remains incomplete is not used. With
   * `is_thorough` all objects are read, and damaged ones count as missing.
   */
  async repair(fetch: ObjectFetch, is_thorough: boolean): Promise<void> {
    this.#repairs++;
    try {
      const verified: string[] = [];
      for (const name of this.#with_objects.reverse()) {
        if (!(await this.#isIntact(name))) continue;
        const { missing, unverified } = await this.objects.survey(name, is_thorough ? verified : []);
        const faults = is_thorough ? await this.objects.verify(unverified, fetch.signal) : [];
        await this.#refetch(name, [...objectsNamed(missing), ...faults.map(({ object }) => object)], fetch);
        verified.push(name);
      }
    } finally {
      this.#repairs--;
    }
  }

  /** Reads a whole snapshot, and resolves to whether it is intact. */
  async verify({ name, objects }: StoredSnapshot): Promise<boolean> {
    if (!(await this.#isIntact(name))) return false;
    return objects === undefined || this.objects.areIntact(name);
  }

  /** False if the snapshot has been removed, or one of its two files is damaged and now quarantined. */
  async #isIntact(name: string): Promise<boolean> {
    const fault = await this.objects.faultOf(name);
    const is_stored = this.#complete.some((stored) => stored.name === name);
    if (fault !== undefined && is_stored) await this.#quarantine(name, fault);
    return fault === undefined;
  }

  async #refetch(name: string, missing: readonly SnapshotObject[], fetch: ObjectFetch): Promise<void> {
    const { log } = this.options;
    const [first] = missing;
    if (first === undefined) return void this.#incomplete.delete(name);
    const is_known = this.#incomplete.has(name);
    const details = { entry: entryOfName(name), objects: missing.length };
    this.#incomplete.add(name);
    try {
      const totals = this.complete.find((stored) => stored.name === name)?.objects;
      await this.objects.fetch(name, totals, missing, fetch);
      this.#incomplete.delete(name);
      log('info', 'snapshot-repaired', 'fetched the missing objects of a snapshot from a peer', details);
    } catch (error) {
      fetch.signal?.throwIfAborted();
      const text =
        'a snapshot lacks objects that no peer has provided; using another snapshot if there is one. ' +
        'Otherwise start the other members. If none has the file, copy it from a backup, or restore the backup';
      const file = this.objects.files.path(objectName(first));
      if (!is_known) {
        log('error', 'snapshot-incomplete', text, { ...details, file, reason: describeError(error) });
      }
    }
  }

  /**
   * Starts a snapshot of the entries below `entry`. The application must write its state to the returned
   * `app_file`.
   */
  begin(entry: Entry): Draft {
    const { directory, randomSuffix } = this.options;
    const name = nameOf(entry, randomSuffix());
    this.#drafts.add(name);
    return { name, entry, app_file: appPath(directory, name) };
  }

  /**
   * Starts receiving a snapshot from a peer. Rejects if it already exists or is being received: discarding
   * the second copy would remove the files of the first, on which the journal may depend.
   */
  async receive(name: string): Promise<IncomingSnapshot> {
    const { storage, directory } = this.options;
    if (partOf(`${name}.node`) === undefined) throw new Error(`"${name}" is not a valid snapshot name`);
    if (this.#incoming.has(name) || this.#complete.some((stored) => stored.name === name)) {
      throw new Error(`the snapshot ${name} already exists or is being received`);
    }
    this.#incoming.add(name);
    this.#refused.delete(name);
    try {
      if (this.#unremoved.has(name)) await this.#remove(name);
      await this.makeDirectory();
    } catch (error) {
      this.#incoming.delete(name);
      throw error;
    }
    return new IncomingSnapshot(storage, directory, name);
  }

  /**
   * Finds the newest snapshot later than `after` whose transfer was interrupted by the node's exit. Removes
   * all other incomplete snapshots.
   */
  async resume(after: Entry): Promise<IncomingSnapshot | undefined> {
    const { storage, directory } = this.options;
    let found: IncomingSnapshot | undefined;
    for (const name of this.#left.splice(0).reverse()) {
      const incoming = new IncomingSnapshot(storage, directory, name);
      const is_sought = found === undefined && incoming.entry > after;
      const is_found =
        is_sought && (await incoming.find().catch((error: unknown) => this.#leave(name, error)));
      if (is_found === true) found = incoming;
      else if (is_found === false) await this.#remove(name);
    }
    if (found !== undefined) this.#incoming.add(found.name);
    return found;
  }

  /**
   * Verifies a received snapshot, fetches its objects and durably gives it its final name. Rejects if it is
   * damaged. A JournalError or an IncompleteSnapshotError means that the files are kept.
   */
  async adopt(
    { name, app_file }: IncomingSnapshot,
    fetch = NO_SOURCES,
  ): Promise<{ readonly complete: StoredSnapshot; readonly snapshot: Snapshot }> {
    const { storage, directory } = this.options;
    const contents = await readNodePart(storage, unfinishedPath(directory, name));
    const fault = typeof contents === 'string' ? contents : await faultOfAppFile(storage, app_file, contents);
    if (fault === undefined && typeof contents !== 'string') {
      if (contents.objects !== undefined) await this.#fetchObjects(name, contents.objects, fetch);
      return { complete: await this.#put(name, contents), snapshot: contents.snapshot };
    }
    await this.discard({ name });
    throw new Error(`the snapshot ${name} was damaged when received: ${fault ?? ''}`);
  }

  async #fetchObjects(name: string, totals: ObjectTotals, fetch: ObjectFetch): Promise<void> {
    try {
      await this.objects.complete(name, totals, this.#with_objects, fetch);
    } catch (error) {
      // An unfinished transfer prevents other collections, so the next attempt would find no more space.
      if (isOutOfSpace(error)) await this.collect(fetch.signal, name);
      throw error;
    }
  }

  /**
   * Creates the snapshot directory, which does not exist before the first snapshot. Also waits for a
   * running removal of objects, which the next snapshot might name.
   */
  async makeDirectory(): Promise<void> {
    const { storage, directory } = this.options;
    await storage.makeDirectory(snapshotsPath(directory)).then(
      () => (this.#has_directory = false),
      (error: unknown) => {
        if (!hasCode(error, 'EEXIST')) throw error;
      },
    );
    if (!this.#has_directory) await storage.syncDirectory(directory);
    this.#has_directory = true;
    while (this.#collecting !== undefined) await this.#collecting;
  }

  /** Renames the node file into place, which commits the snapshot. */
  async #put(name: string, sizes: Sizes): Promise<StoredSnapshot> {
    const { storage, directory } = this.options;
    await storage.rename(unfinishedPath(directory, name), nodePath(directory, name));
    await storage.syncDirectory(snapshotsPath(directory));
    this.#incoming.delete(name);
    this.#drafts.delete(name);
    return this.#add(name, sizes);
  }

  /** The size of the file that the application has written for a draft. */
  async appBytesOf({ app_file }: Draft): Promise<number> {
    const file = await this.options.storage.open(app_file, 'read');
    await file.close();
    return file.size;
  }

  /** The present checksums of a draft's file. */
  checksumsOf({ app_file }: Draft): Promise<AppFile> {
    return checksumAppFile(this.options.storage, app_file);
  }

  /** Rejects if a draft's file no longer has these checksums. */
  async requireUnchanged({ app_file }: Draft, checksums: AppFile): Promise<void> {
    const fault = await faultOfAppFile(this.options.storage, app_file, checksums);
    if (fault !== undefined) throw new Error(`${app_file} has changed since it was saved: ${fault}`);
  }

  /** Completes a snapshot after the application has written its state. It is durable when this resolves. */
  async finish({ name, app_file }: Draft, snapshot: Snapshot): Promise<StoredSnapshot> {
    const { storage, directory } = this.options;
    let totals: Pick<Contents, 'objects'> = {};
    const { app_bytes } = await sealAppFile(storage, app_file, async (file, has_objects) => {
      if (has_objects) totals = { objects: await this.objects.checkSaved(name, this.#with_objects) };
      await writeNodePart(storage, unfinishedPath(directory, name), { snapshot, ...file, ...totals });
    });
    return this.#put(name, { app_bytes, ...totals });
  }

  /** Removes an incomplete snapshot. Never rejects, because the caller is handling another failure. */
  async discard({ name }: Pick<Draft, 'name'>): Promise<void> {
    this.#drafts.delete(name);
    await this.#tryRemove(name);
    this.#incoming.delete(name);
  }

  /**
   * Opens a snapshot for sending to a peer: the named one, or else the result of `choose`, provided that it is at
   * `entry` or later.
   */
  async open(name: string, entry: Entry, choose = () => this.newest): Promise<OutgoingSnapshot | undefined> {
    const stored = this.usable.find((one) => one.name === name) ?? choose();
    if (stored === undefined || stored.entry < entry) return undefined;
    // A file with an object list is small, so it can be verified before the first chunk is due.
    if (stored.objects !== undefined && !(await this.#isIntact(stored.name))) {
      return this.open(name, entry, choose);
    }
    if (stored.objects === undefined && stored.name === this.#last_sent) void this.#recheck(stored.name);
    this.#last_sent = stored.name;
    return OutgoingSnapshot.open(this.options.storage, this.options.directory, stored);
  }

  /**
   * Verifies a snapshot that is requested again. A receiver rejects a damaged snapshot without notifying the
   * sender, which would otherwise offer the same one forever.
   */
  async #recheck(name: string): Promise<void> {
    if (this.#is_rechecking) return;
    this.#is_rechecking = true;
    try {
      await this.#isIntact(name);
    } catch (error) {
      const file = nodePath(this.options.directory, name);
      this.#logUnreadable(error instanceof JournalError ? error : unreadable(file, error));
    }
    this.#is_rechecking = false;
  }

  /** Removes the other snapshots of the newest one's entry, which a start could otherwise choose instead. */
  removeTwins(): Promise<void> {
    const { newest } = this;
    return this.removeAll((stored) => stored !== newest && stored.entry === newest?.entry);
  }

  /** The log must not depend on any of them. */
  async removeAll(isRemoved: (stored: StoredSnapshot) => boolean): Promise<void> {
    const removed = this.#complete.filter(isRemoved);
    this.#complete = this.#complete.filter((stored) => !removed.includes(stored));
    for (const { name } of removed) await this.#tryRemove(name);
  }

  /**
   * Keeps only the newest snapshots and those in use, and none before `first`, the first entry of the log.
   * With `collects`, then removes the objects that no remaining snapshot names.
   */
  async prune(
    first: Entry,
    isInUse: (entry: Entry) => boolean = () => false,
    collects = true,
  ): Promise<void> {
    const has_objects = this.has_objects;
    const newest = this.#complete.slice(-KEPT_SNAPSHOTS);
    const kept = this.#complete.filter(
      (stored) => stored.entry >= first && (newest.includes(stored) || isInUse(stored.entry)),
    );
    const gone = this.#complete.filter((stored) => !kept.includes(stored));
    this.#complete = kept;
    for (const { name } of gone) this.#unremoved.add(name);
    for (const name of Array.from(this.#unremoved)) await this.#tryRemove(name);
    // An unreadable snapshot may still be useful until there are enough newer ones.
    const oldest = newest.length < KEPT_SNAPSHOTS ? undefined : newest[0];
    for (const name of this.#refused.keys()) {
      if (oldest !== undefined && entryOfName(name) < oldest.entry && this.#refused.delete(name)) {
        await this.#tryRemove(name);
      }
    }
    if (has_objects && collects) await this.collect();
  }

  /**
   * Removes the objects that no snapshot names. That takes time in proportion to their number. `incoming` is
   * a received snapshot whose list is verified and whose download is not running.
   */
  async collect(signal?: AbortSignal, incoming?: string): Promise<void> {
    while (this.#collecting !== undefined) await this.#collecting;
    const stored = this.#complete;
    const isSafe = (): boolean =>
      signal?.aborted !== true && this.#complete === stored && this.#mayCollect(incoming);
    if (isSafe()) {
      this.#collecting = this.objects.collect(this.#with_objects, isSafe, incoming);
      await this.#collecting;
      this.#collecting = undefined;
    }
    this.#has_uncollected = !isSafe();
  }

  /** Only the complete snapshots and `incoming` are listed, so nothing else may depend on an object. */
  #mayCollect(incoming?: string): boolean {
    return (
      (this.#complete.length > 0 || incoming !== undefined) &&
      [...this.#incoming].every((name) => name === incoming) &&
      this.#drafts.size + this.#left.length + this.#refused.size + this.#repairs === 0
    );
  }

  /** Whether a collection that had to yield, for example to the draft of an audit, could be completed now. */
  get is_collection_due(): boolean {
    return this.#has_uncollected && this.has_objects && this.#mayCollect();
  }

  /**
   * A file that remains is only surplus, so it must not prevent a start or a compaction. The next `prune`
   * retries.
   */
  async #tryRemove(name: string): Promise<void> {
    await this.#remove(name).catch((error: unknown) => {
      this.options.log('warn', 'snapshot-left', `cannot remove an unused snapshot: ${describeError(error)}`);
    });
  }

  /** Removes the node file first, because the snapshot no longer exists without it. */
  async #remove(name: string): Promise<void> {
    const { storage, directory } = this.options;
    this.#incomplete.delete(name);
    this.#unremoved.delete(name);
    try {
      for (const path of [nodePath, unfinishedPath, appPath]) {
        await removeIfExists(storage, path(directory, name));
      }
    } catch (error) {
      this.#unremoved.add(name);
      throw error;
    }
  }
}
