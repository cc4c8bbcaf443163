import {
  constants,
  fdatasyncSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  watch,
  writeFileSync,
  type FSWatcher,
} from 'node:fs';
import { copyFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { BackgroundSave } from 'paxosd/client';
import { InitialDatabaseWriter, ChangesetError, writeChangeset, type Target } from '../sqlite/changeset.js';
import {
  respondToEpochCheck,
  applyEntry,
  loadEpochs,
  MAX_FILES,
  NO_EPOCH,
  parseChunk,
  saveEpochs,
  formatEpochCheck,
  type Action,
  type Epochs,
  type FileChunk,
} from '../common/log-entries.js';
import { ChunkSpool } from './chunk-spool.js';
import { linesOf } from '../common/lines.js';
import { processIdentity, PositionFile } from './applied-position.js';
import { takeSpare, SpareCopy, sparePath } from './spare-copy.js';
import { MAX_CHUNKS_IN_FLIGHT } from '../common/log-entries.js';
import { loadSnapshot, saveSnapshot, sizeOf, type ReplicaFiles } from './snapshot.js';
import type { Log } from '../../common/logging.js';
import { runSliced, type Work } from '../common/work.js';
import { contentPath } from '../store/contents.js';
import { databaseInode } from '../store/inode-table.js';
import { isManifest, loadManifest, saveManifest } from '../store/manifest.js';
import { Store, type Commit } from '../store/store.js';

/** The files in a replica's directory. */
export const REPLICA_FILES = {
  /** The first replicated database. */
  database: 'data.db',
  /**
   * The replica's epoch; absent while unknown. It has its own directory so that watchers are not woken by
   * every changeset.
   */
  epoch: join('told', 'epoch.json'),
  /** The chunks of an incomplete changeset, one per line. */
  parts: 'parts',
  /** The applied position; absent while the files cannot be reused. */
  position: 'position',
  /** The epoch and sequence number of each changeset that failed its check, one per line. */
  ineligible: 'unfit',
} as const;

/** Returns the path of the replica's database with this index. */
export function replicaPath(replica_dir: string, number: number): string {
  return contentPath(replica_dir, databaseInode(number));
}

/** Returns the total size of the replica's databases. */
export function replicaBytes(replica_dir: string): number {
  const sizes = Array.from({ length: MAX_FILES }, (_, number) => sizeOf(replicaPath(replica_dir, number)));
  return sizes.reduce((sum, bytes) => sum + bytes, 0);
}

export interface ReplicaListener {
  /** An entry was applied completely. `commit` is its change to the directory, if any. */
  onApplied(commit: Commit | undefined): void;
  /** A snapshot is about to replace the store. */
  onReload(): void;
}

/**
 * Applies the replication log to the store: the changesets of `--keep FILE`
 * (docs/design/replication.md) and the transactions of `--keep DIR`. The log and snapshots contain
 * everything needed, so files from an earlier run are discarded unless `PositionFile` shows that they are intact.
 */
export class Replica {
  readonly #replica_dir: string;
  readonly store: Store;
  listener: ReplicaListener | undefined;
  readonly #spares: SpareCopy[] = [];
  /** The writers of the initial changeset, by database index. */
  #arriving: (InitialDatabaseWriter | undefined)[] = [];
  /** The chunks of any later changeset, until its last one arrives. */
  readonly #parts: ChunkSpool;
  #epochs: Epochs = NO_EPOCH;
  /** The final state of the last epoch whose end this process has applied. */
  previous: Epochs = NO_EPOCH;
  readonly #ineligible: Set<string>;
  /** The deferred work for the current entry: the changeset write, and all that `finish` must do. */
  #write: (() => Commit | undefined) | undefined;
  #rest: ((is_followed: boolean) => void) | undefined;
  readonly #position: PositionFile;
  /** The first entry needed; 0 if the replica must start from a snapshot or the whole log. */
  readonly first: number;

  /** `node` is the `processIdentity` of the parent node. */
  constructor(replica_dir: string, node = processIdentity(process.ppid)) {
    this.#replica_dir = replica_dir;
    mkdirSync(dirname(this.#path('epoch')), { recursive: true });
    this.store = new Store(replica_dir);
    this.#parts = new ChunkSpool(this.#path('parts'), (number) => this.#database(number));
    this.#ineligible = new Set(linesOf(this.#path('ineligible')));
    this.#position = new PositionFile(
      this.#path('position'),
      (number) => replicaPath(replica_dir, number),
      node,
    );
    this.first = this.#resume();
    if (this.first === 0) this.#reset();
  }

  get epochs(): Epochs {
    return this.#epochs;
  }

  #reset(): void {
    this.#forget();
    this.#position.forget();
    for (const name of ['epoch', 'parts'] as const) rmSync(this.#path(name), { force: true });
    for (let number = 0; number < MAX_FILES; number++) {
      const path = replicaPath(this.#replica_dir, number);
      for (const file of [path, sparePath(path)]) rmSync(file, { force: true });
    }
  }

  /** Reuses the existing files. Returns the first entry that they lack, or 0 if they are unusable. */
  #resume(): number {
    const position = this.#position.read();
    const parts = this.#path('parts');
    if (position === undefined || sizeOf(parts) < position.parts_bytes) return 0;
    const { entry, epochs, parts_bytes, checksums } = position;
    this.#adoptDatabases(epochs.files, checksums);
    try {
      // The flush also reports any writeback error since the last run.
      for (let number = 0; number < epochs.files; number++) fdatasyncSync(this.#database(number));
    } catch {
      return 0;
    }
    if (parts_bytes === 0) rmSync(parts, { force: true });
    else truncateSync(parts, parts_bytes);
    this.#epochs = epochs;
    for (let number = 0; number < epochs.files; number++)
      this.#spares[number] = new SpareCopy(
        replicaPath(this.#replica_dir, number),
        this.#database(number),
        true,
      );
    this.#publishEpoch();
    return entry;
  }

  /** Registers the database files with the store. Without `checksums`, their first verification sets them. */
  #adoptDatabases(count: number, checksums?: readonly string[]): void {
    for (let number = 0; number < count; number++) {
      const [size, checksum] = [sizeOf(replicaPath(this.#replica_dir, number)), checksums?.[number]];
      const known = { checksum: BigInt(`0x${checksum ?? 0}`), is_unverified: checksum === undefined };
      if (size > 0)
        this.store.contents.adopt(databaseInode(number), { size, ...known, version: 0, shared_bytes: 0 });
    }
  }

  /** Applies a log entry completely and returns the response. */
  handle(value: string, session: number, entry: number): string {
    const answer = this.answer(value, session, entry);
    this.finish();
    return answer;
  }

  /**
   * Returns the response as soon as it is determined. Writes are deferred until `finish` or the next entry.
   */
  answer(value: string, session: number, entry: number): string {
    this.#finish(true);
    const before = this.#epochs;
    this.store.contents.entry = entry;
    return this.#invalidateOnError(() => {
      const answer = this.#handle(value, session);
      const write = this.#write;
      this.#write = undefined;
      this.#rest = (is_followed) => {
        if (write !== undefined) this.#note(entry, before, true);
        const commit = write?.();
        // The last record refers to the spool, which the next entry may refill with other chunks.
        const has_dropped_spool = before.unfinished > 0 && this.#epochs.unfinished === 0;
        if (!is_followed || has_dropped_spool) this.#note(entry + 1, this.#epochs);
        this.listener?.onApplied(commit);
      };
      return answer;
    });
  }

  finish(): void {
    this.#finish(false);
  }

  /** If another entry follows at once, the position is normally recorded with that one. */
  #finish(is_followed: boolean): void {
    const rest = this.#rest;
    this.#rest = undefined;
    if (rest !== undefined) this.#invalidateOnError(() => rest(is_followed));
  }

  /** After an error the state of the files is unknown. */
  #invalidateOnError<T>(act: () => T): T {
    try {
      return act();
    } catch (error) {
      this.invalidate();
      throw error;
    }
  }

  /** Makes the next replica process start from a snapshot, and keeps the node from promoting this one. */
  invalidate(): void {
    this.#position.forget();
    rmSync(this.#path('epoch'), { force: true });
  }

  /** Records the position, but only once there is a complete database to reuse. */
  #note(entry: number, epochs: Epochs, is_changing = false): void {
    if (!epochs.has_files || epochs.is_directory) return;
    const parts_bytes = epochs.unfinished === 0 ? 0 : sizeOf(this.#path('parts'));
    const contents = Array.from({ length: epochs.files }, (_, i) =>
      this.store.contents.get(databaseInode(i)),
    );
    const is_known = !is_changing && contents.every((content) => content?.is_unverified !== true);
    const checksums = is_known
      ? contents.map((content) => (content?.checksum ?? 0n).toString(16))
      : undefined;
    this.#position.note({ entry, epochs, parts_bytes, checksums }, is_changing);
  }

  #handle(value: string, session: number): string {
    const before = this.#epochs;
    const { epochs, answer, action } = applyEntry(before, value, session);
    this.#epochs = epochs;
    try {
      if (action !== undefined) this.#execute(action, before);
      return answer;
    } catch (error) {
      if (!(error instanceof ChangesetError)) throw error;
      this.#epochs = before;
      // A transaction on a directory is checked only against the table, which is the same everywhere.
      return before.is_directory ? this.read(formatEpochCheck(0)) : this.#refuse(error);
    } finally {
      this.#checkRefused(value, session);
    }
  }

  /**
   * Throws on the first failure: this replica may be corrupt, so it is rebuilt from the log. A changeset that
   * fails again matches no replica. All of them reject it, and the response ends the primary's epoch.
   */
  #refuse(error: ChangesetError): string {
    const { epoch, no } = this.#epochs;
    const change = `${epoch} ${no + 1}`;
    if (!this.#ineligible.has(change)) {
      writeFileSync(this.#path('ineligible'), `${change}\n`, { flag: 'a', mode: 0o600 });
      throw error;
    }
    return respondToEpochCheck(this.#epochs, formatEpochCheck(0));
  }

  /**
   * A primary continues only after its last changeset was accepted. If this replica rejected that changeset,
   * it has diverged and must not be used.
   */
  #checkRefused(value: string, session: number): void {
    const { epoch, no, session: holder, has_files } = this.#epochs;
    if (session !== holder || !this.#ineligible.has(`${epoch} ${no + 1}`)) return;
    const part = parseChunk(value);
    // The initial changeset can be rejected at any chunk, with others in flight; a later one only at its last
    // chunk.
    const in_flight = has_files ? 1 : MAX_CHUNKS_IN_FLIGHT;
    if (part?.epoch === epoch && part.no > no + in_flight)
      throw new ChangesetError(
        'This replica has diverged from the others, and so has the state that it was rebuilt from. ' +
          'Replace this node: paxosd replace.',
      );
  }

  read(value: string): string {
    return respondToEpochCheck(this.#epochs, value);
  }

  #execute(action: Action, before: Epochs): void {
    if (action.type === 'begin') this.#begin(before);
    else if (before.is_directory) this.#write = this.#applyToDirectory(action, before);
    else if (!before.has_files) this.#arrive(action);
    else if (action.type === 'keep') this.#parts.keep(action);
    else this.#write = this.#apply(action);
  }

  #begin(previous: Epochs): void {
    this.previous = previous;
    const { is_directory, has_files, files } = this.#epochs;
    this.#parts.drop();
    this.store.begin(is_directory && has_files ? files : 0);
    if (!has_files) this.#dropArriving();
    if (is_directory) this.#position.forget();
    this.#publishEpoch();
  }

  #applyToDirectory(
    { type, content }: Exclude<Action, { type: 'begin' }>,
    before: Epochs,
  ): () => Commit | undefined {
    const write = type === 'keep' ? this.store.stage(content) : this.store.commit(content);
    return () => {
      this.#closeSpares();
      const commit = write();
      if (before.has_tree !== this.#epochs.has_tree) this.#publishEpoch();
      return commit;
    };
  }

  /** Writes a chunk of the initial changeset, which contains the entire databases. */
  #arrive({ type, file, content }: Exclude<Action, { type: 'begin' }>): void {
    const database = (this.#arriving[file] ??= new InitialDatabaseWriter(
      this.#database(file),
      this.#target(file),
    ));
    database.take(Buffer.from(content, 'base64url'));
    if (type === 'keep') return;
    for (const one of this.#arriving) one?.end();
    this.#arriving = [];
    // From now on any member can be promoted.
    this.#publishEpoch();
  }

  #dropArriving(): void {
    this.#arriving = [];
    for (let number = 0; number < MAX_FILES; number++) this.store.contents.truncate(databaseInode(number), 0);
  }

  /** Checks the changeset against all databases before any is modified. Returns a function that writes it. */
  #apply(last: FileChunk): () => undefined {
    const checked = this.#parts.check(last);
    return () => {
      for (const [number, change] of checked) {
        const spare = this.#spare(number);
        spare.poll();
        writeChangeset(this.#database(number), change, this.#target(number, spare));
      }
      this.#parts.drop();
    };
  }

  #target(number: number, spare?: Target): Target {
    const [{ contents }, id] = [this.store, databaseInode(number)];
    return {
      write: (offset, bytes) => {
        contents.write(id, offset, bytes);
        spare?.write(offset, bytes);
      },
      truncate: (bytes) => {
        contents.truncate(id, bytes);
        spare?.truncate(bytes);
      },
    };
  }

  #spare(number: number): SpareCopy {
    return (this.#spares[number] ??= new SpareCopy(
      replicaPath(this.#replica_dir, number),
      this.#database(number),
    ));
  }

  /** Publishes the epoch to the node, which detects the change by the replacement of the file. */
  #publishEpoch(): void {
    if (this.#epochs.has_files && !this.#epochs.is_directory)
      for (let number = 0; number < this.#epochs.files; number++) this.#spare(number).poll();
    const path = this.#path('epoch');
    writeFileSync(`${path}.new`, saveEpochs(this.#epochs), { mode: 0o600 });
    renameSync(`${path}.new`, path);
  }

  /** D10: verifies one file of the store, and its spare copy if it has one. */
  *verify(id: number): Work {
    yield* this.store.contents.verify(id);
    yield* this.#spares[id - databaseInode(0)]?.verify() ?? [];
  }

  async save(path: string): Promise<void> {
    const saving = await this.beginSave(path);
    await saving?.written;
  }

  /** Rejects with a DamagedReplicaError instead of saving damaged databases. The node verifies objects. */
  async beginSave(path: string): Promise<BackgroundSave | undefined> {
    this.finish();
    const epochs = this.#epochs;
    if (epochs.is_directory) return saveManifest(path, this.store, epochs);
    await this.#verifyDatabases();
    const arrived = Array.from(this.#arriving, (one) => one?.arrived ?? null);
    const saved = { epochs, arrived: arrived.length > 0 ? arrived : undefined };
    await saveSnapshot(path, saved, this.#files(epochs.files));
    return undefined;
  }

  async #verifyDatabases(): Promise<void> {
    for (const [id] of this.store.contents.all()) await runSliced(this.store.contents.verify(id));
  }

  async load(path: string): Promise<void> {
    this.listener?.onReload();
    this.#rest = undefined;
    this.#epochs = NO_EPOCH;
    this.#arriving = [];
    this.#reset();
    // Set last, so that an incomplete replica is never promoted.
    this.#epochs = await (isManifest(path) ? loadManifest(path, this.store) : this.#loadDatabases(path));
    this.#publishEpoch();
  }

  async #loadDatabases(path: string): Promise<Epochs> {
    const { epochs, arrived = [] } = await loadSnapshot(path, (count) => this.#files(count));
    this.#adoptDatabases(epochs.files);
    await this.#verifyDatabases();
    this.#arriving = arrived.map((one, number) =>
      one === null ? undefined : new InitialDatabaseWriter(this.#database(number), this.#target(number), one),
    );
    // Earlier releases also spooled the chunks of the initial changeset.
    if (!epochs.has_files)
      for (const content of linesOf(this.#path('parts'))) this.#arrive({ type: 'keep', file: 0, content });
    return epochs;
  }

  #files(count: number): ReplicaFiles {
    const databases = Array.from({ length: count }, (_, i) => replicaPath(this.#replica_dir, i));
    return { parts: this.#path('parts'), databases };
  }

  /** Closes the databases before they are replaced. */
  #forget(): void {
    this.#parts.forget();
    this.#closeSpares();
    this.store.reset();
  }

  #closeSpares(): void {
    for (const spare of this.#spares.splice(0)) spare.close();
  }

  #database(number: number): number {
    return this.store.contents.descriptor(databaseInode(number));
  }

  #path(name: keyof typeof REPLICA_FILES): string {
    return join(this.#replica_dir, REPLICA_FILES[name]);
  }
}

/** The state that a replica publishes to its node. */
export interface ReplicaState {
  readonly epochs: Epochs;
  /** Changes when the replica is rebuilt or reaches another epoch. */
  readonly version: string;
}

/** Returns the state last published by the replica in `replica_dir`, or undefined if there is none. */
export function readReplicaState(replica_dir: string): ReplicaState | undefined {
  const path = join(replica_dir, REPLICA_FILES.epoch);
  try {
    const { ino, mtimeNs } = statSync(path, { bigint: true });
    return { epochs: loadEpochs(readFileSync(path, 'utf8')), version: `${ino} ${mtimeNs}` };
  } catch {
    return undefined;
  }
}

/**
 * Calls `onChange` when the replica publishes its state. Returns undefined if the watch cannot be created,
 * for example because other programs have exhausted the inotify limit.
 */
export function watchReplicaState(replica_dir: string, onChange: () => void): FSWatcher | undefined {
  const epoch_dir = dirname(join(replica_dir, REPLICA_FILES.epoch));
  try {
    mkdirSync(epoch_dir, { recursive: true });
    return watch(epoch_dir, onChange).on('error', () => undefined);
  } catch {
    return undefined;
  }
}

/**
 * Copies or moves the replica's databases to `paths`, in order. A database that does not exist yet leaves no
 * file. Returns false if the replica is not in `epoch` or has changed meanwhile. At the start of an epoch,
 * only a rebuild of the replica modifies its files.
 */
export async function checkOutReplica(
  replica_dir: string,
  epoch: number,
  paths: readonly string[],
  log: Log,
): Promise<boolean> {
  const before = readReplicaState(replica_dir);
  if (before?.epochs.epoch !== epoch) return false;
  const isStill = (): boolean => readReplicaState(replica_dir)?.version === before.version;
  try {
    for (const [number, path] of paths.entries()) {
      const copy = replicaPath(replica_dir, number);
      if (takeSpare(copy, path)) continue;
      if (sizeOf(sparePath(copy)) > 0) {
        const text = `copying the database to ${dirname(path)}, which is not on the same mount as the data directory. On one mount, failover needs only a rename`;
        log('info', 'keep-copies', text);
      }
      if (sizeOf(copy) > 0) await copyFile(copy, path, constants.COPYFILE_FICLONE);
      else rmSync(path, { force: true });
    }
  } catch (error) {
    if (isStill()) throw error;
  }
  return isStill();
}
