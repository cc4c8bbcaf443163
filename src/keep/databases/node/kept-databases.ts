/**
 * The node's side of `--keep FILE`. The replica process reads and writes the databases; this class sends it
 * the requests to do so, and maintains the locks and the role markers (`marker.ts`) beside them.
 *
 * The marker of the first database is also the start lock, and only its holder may change the files. On the
 * primary, the program's processes inherit it, so it is held until the last of them exits. On a replica, the
 * node holds it while the files follow the store. If several nodes on one machine share the path, no replica
 * maintains the files, and they are written only at a promotion.
 *
 * A user may edit a database while the cluster is stopped, and the next checkout would replace it. A shutdown
 * therefore records the state of the files in the markers, and `check` refuses to start after such an edit.
 */
import { closeSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { quote } from 'shlex';
import { describeError } from '../../../common/errors.js';
import type { CopyProgress, SetAside } from '../../../cluster/program/program-status.js';
import { runSliced } from '../../common/work.js';
import { USERS_LOCK } from '../../fs/state-directory.js';
import { ReplicaUnavailableError, unlessUnavailable, type DirectorySettings } from '../../replica/control.js';
import { readReplicaState } from '../../replica/replica.js';
import { checkpointIfClosed } from '../../sqlite/checkpoint.js';
import { haveEqualCommits, type DatabaseFiles } from '../../sqlite/committed-state.js';
import { isAt, isMountPoint, isSameFile, resolveLinks, sizeOf, stampAt } from '../../sqlite/paths.js';
import { unsupportedFileSystem } from '../../program/paths/keep-paths.js';
import { type KeptDirectoryOptions } from '../../program/files/kept-directory.js';
import {
  ensureDirectory,
  openLocked,
  readMarker,
  SharedLock,
  writeMarker,
  type EpochState,
} from '../../program/locks/marker.js';
import { bytesWithJournals, setAsidePaths, unusedDatabasePath } from '../set-aside.js';
import {
  consentByDeleting,
  findForeignMarker,
  foreignCopyText,
  markedPathsAround,
} from '../../program/files/foreign-copy.js';
import { legacyStoredCopy } from '../../legacy/markers.js';
import { NO_UPGRADE, type UpgradeSettings } from '../../legacy/mixed-cluster.js';
import { contentsOf, NO_EPOCH } from '../../common/log-entries.js';
import type { Condition } from '../../../cluster/conditions/condition.js';
import type { EpochEnd, KeptData } from '../../program/files/mode.js';
import { discardedPath, markerPath, outerStatePath } from '../../common/reserved-names.js';
import { amendDirectoryMarker, readDirectoryMarker, type NodeEvent } from '../../fs/directory-marker.js';
import { CheckoutStatus } from '../../program/files/checkout-status.js';

export type KeptDatabasesOptions = Omit<KeptDirectoryOptions, 'path' | 'patterns' | 'has_adopt_flag'>;

export class KeptDatabases implements KeptData {
  readonly #options: KeptDatabasesOptions;
  readonly #checkout: CheckoutStatus;
  /**
   * Held by every node that runs with this path. Only a node that has the path to itself maintains a copy
   * there.
   */
  #users: SharedLock | undefined;
  #is_path_shared: boolean;
  /** The start lock, while this node is a replica. */
  #lock: number | undefined;
  /** The fields of the markers that can change during an epoch. */
  #recorded: string | undefined;
  /** The state directory at the last checkout. A link may lead elsewhere by the end of the epoch. */
  #epoch_state_path: string | undefined;
  #problem: string | undefined;

  constructor(options: KeptDatabasesOptions) {
    this.#options = options;
    this.#is_path_shared = options.is_shared;
    this.#checkout = new CheckoutStatus(options.databases.join(', '), options.log);
  }

  /** Resolved at each use, because a deployment may change a link. */
  get paths(): string[] {
    return this.#options.databases.map((path) => resolveLinks(path));
  }

  get #state_path(): string {
    return outerStatePath(this.paths[0] ?? '');
  }

  /** Returns why the node must not start with these files, or undefined. */
  async check(): Promise<string | undefined> {
    const { replica_dir, log } = this.#options;
    const epochs = readReplicaState(replica_dir)?.epochs ?? NO_EPOCH;
    for (const [number, path] of this.paths.entries()) {
      if (isMountPoint(path)) {
        return `--keep: ${path} is a mount point, so it cannot be replaced at a failover or restart. Mount its directory instead`;
      }
      if (contentsOf(epochs) !== 'empty' && (await this.#wasEditedOffline(path, number, epochs.epoch))) {
        return offlineEditText(path);
      }
      const type = unsupportedFileSystem(dirname(path));
      if (type !== undefined) {
        log(
          'warn',
          'keep-unprotected',
          `${path} is on ${type}, where writes from other machines are not replicated. Use a local file system`,
        );
      }
    }
    // This narrows the marker of a shared path too, but its primary renews that.
    amendDirectoryMarker(this.#state_path, 'node-started');
    return undefined;
  }

  /**
   * Whether a database was edited in place after its node shut down as the primary of `epoch` or a later one.
   */
  async #wasEditedOffline(path: string, number: number, epoch: number): Promise<boolean> {
    const marker = readMarker(path);
    if (marker?.state !== 'stopped' || (marker.epoch < epoch && !marker.is_only_copy)) return false;
    if (marker.file === undefined || !isSameFile(stampAt(path), marker.file.stamp)) return false;
    const { stamp, wal_stamp = walStamp(path) } = marker.file;
    const stored = marker.file.stored ?? legacyStoredCopy(marker.file, this.#options.replica_dir, number);
    if (stored === undefined) return false;
    if (stamp === stampAt(path) && wal_stamp === walStamp(path)) return false;
    // A reader can change the timestamps too, so only different commits count as an edit.
    return !(await runSliced(haveEqualCommits(path, stored, true)));
  }

  whyForeign(isMemberJournal: (journal: string) => boolean): string | undefined {
    const existing = this.paths.filter((path) => sizeOf(path) > 0);
    const marker = findForeignMarker(existing.flatMap(markedPathsAround), isMemberJournal);
    return marker && foreignCopyText(consentByDeleting(marker));
  }

  get lock_path(): string {
    return markerPath(this.paths[0] ?? '');
  }

  /** Returns a descriptor with the start lock, or undefined while another process holds it. */
  lock(): number | undefined {
    this.#dropStaleLock();
    const lock = this.#lock;
    this.#lock = undefined;
    this.#createDirectories();
    return lock ?? openLocked(this.lock_path);
  }

  /** A program that creates its own directory has not done so before its first start on this machine. */
  #createDirectories(): void {
    for (const path of this.paths) ensureDirectory(dirname(path));
    ensureDirectory(this.#state_path, 0o700);
  }

  #settings(upgrade: UpgradeSettings): DirectorySettings {
    const { databases: configured_paths, cluster, isOwn, aliases } = this.#options;
    const path = this.#state_path;
    const marker = readDirectoryMarker(path);
    return {
      path,
      state_path: path,
      configured_path: path,
      aliases: aliases?.(),
      databases: this.paths,
      filter: { ...upgrade, configured_paths },
      is_own: marker !== undefined && isOwn(marker),
      ...cluster(),
    };
  }

  promote(epoch: number, upgrade: UpgradeSettings): Promise<boolean> {
    return this.#checkOut('promote', epoch, upgrade);
  }

  /** As `promote`, but starts no capture. */
  restore(epoch: number, upgrade: UpgradeSettings): Promise<boolean> {
    return this.#checkOut('restore', epoch, upgrade);
  }

  #checkOut(method: 'promote' | 'restore', epoch: number, upgrade: UpgradeSettings): Promise<boolean> {
    this.#problem = undefined;
    this.#recorded = undefined;
    this.#epoch_state_path = this.#state_path;
    this.#createDirectories();
    return unlessUnavailable(
      this.#options.control.request(method, { ...this.#settings(upgrade), epoch }),
      false,
    );
  }

  /** Removes the markers, once the databases are replicated as part of a directory. */
  removeMarkers(): void {
    for (const path of this.paths) rmSync(markerPath(path), { force: true });
    this.#unlock();
  }

  /**
   * Records in the markers whether the files have the cluster's current data. `copies` are those in the
   * store.
   */
  record(state: EpochState, copies: readonly (DatabaseFiles | null)[] = []): void {
    const { cluster, epoch, isAlone, is_shared } = this.#options;
    const is_only_copy = is_shared || isAlone();
    if (this.#recorded === `${state} ${is_only_copy}`) return;
    const marker = {
      ...cluster(),
      epoch: epoch(),
      state,
      is_only_copy,
      lock: this.lock_path,
    };
    let is_complete = true;
    for (const [number, path] of this.paths.entries()) {
      const stored = copies[number];
      try {
        writeMarker(path, {
          ...marker,
          file: stored ? { stamp: stampAt(path), wal_stamp: walStamp(path), stored } : undefined,
        });
      } catch {
        // `VolumeMonitor` reports a full or failed volume. The next call writes the markers again.
        is_complete = false;
      }
    }
    this.#recorded = is_complete ? `${state} ${is_only_copy}` : undefined;
  }

  async endEpoch(end: EpochEnd, is_stalled: boolean): Promise<void> {
    if (!is_stalled && end === 'stopped') return this.#shutDown();
    try {
      if (!is_stalled) this.#markSuperseded();
    } finally {
      await unlessUnavailable(this.#options.control.request('release', {}), true);
    }
  }

  #markSuperseded(): void {
    this.#checkout.noteEpochEnded();
    this.#amendMarker('program-exited');
    if (this.#is_last_user) this.record('superseded');
  }

  /**
   * Ends the epoch if no other node takes over. Afterwards each database is complete without its WAL, unless
   * `#checkpoint` refuses.
   */
  async #shutDown(): Promise<void> {
    const stamps = await unlessUnavailable(this.#options.control.request('verifiedStamps', {}), []);
    const copies = await unlessUnavailable(this.#options.control.request('storedFiles', {}), []);
    // A database that is empty or unrecognizable has no verified stamp, and gets no checkpoint.
    const expected = this.paths.map((path, number) => stamps[number] ?? stampAt(path));
    await unlessUnavailable(this.#options.control.request('release', {}), true);
    const lock = openLocked(this.lock_path);
    try {
      if (!this.#is_last_user) return;
      const were_unchanged = this.paths.every((path, number) => stampAt(path) === expected[number]);
      // A checkpoint may fail or take too long.
      if (stamps.length > 0 && !were_unchanged) this.#amendMarker('changed-at-shutdown');
      for (const [number, path] of this.paths.entries()) {
        if (lock !== undefined) await this.#checkpoint(path, stamps[number] ?? undefined);
      }
      // Without the replica process there has been no checkpoint, and nothing is known about the files.
      if (stamps.length > 0) {
        const are_own_files = were_unchanged && this.#areSameFiles(expected);
        this.#amendMarker(are_own_files ? 'program-exited' : 'changed-at-shutdown');
      }
      this.record('stopped', copies);
    } finally {
      if (lock !== undefined) closeSync(lock);
    }
  }

  #areSameFiles(stamps: readonly string[]): boolean {
    return this.paths.every((path, number) => isSameFile(stampAt(path), stamps[number] ?? ''));
  }

  #amendMarker(event: NodeEvent): void {
    if (this.#epoch_state_path !== undefined) amendDirectoryMarker(this.#epoch_state_path, event);
  }

  /**
   * No cut runs while the program is paused, so a user may have put another database beneath the WAL
   * unnoticed. A checkpoint would destroy it.
   */
  async #checkpoint(path: string, verified_stamp: string | undefined): Promise<void> {
    if (stampAt(path) === verified_stamp) return checkpointIfClosed(path);
    if (sizeOf(`${path}-wal`) === 0) return;
    const text =
      `did not checkpoint ${path}, which may have changed since it was last replicated. Keep it together ` +
      `with ${path}-wal, which has its latest commits. If you have replaced the file yourself, move it away ` +
      'before you open it, because SQLite would apply that WAL to it';
    this.#options.log('warn', 'keep-wal', text);
  }

  /** False if another node on this machine has used the path since this one. */
  get #is_last_user(): boolean {
    return readMarker(this.paths[0] ?? '')?.journal === this.#options.cluster().journal;
  }

  /** Called every second. `is_replica`: the program runs elsewhere, and the local store has its databases. */
  async poll(is_replica: boolean, pids: readonly number[]): Promise<void> {
    const { control, cluster, is_shared } = this.#options;
    try {
      this.#createDirectories();
      const users = join(this.#state_path, USERS_LOCK);
      if (this.#users?.path !== users) {
        this.#users?.close();
        this.#users = new SharedLock(users);
      }
      this.#is_path_shared = is_shared || !this.#users.isOnlyHolder();
      if (this.#is_path_shared && this.#lock !== undefined) {
        await control.request('release', {});
        this.#unlock();
      }
      if (is_replica && !this.#is_path_shared && this.#lockAsReplica()) {
        await control.request('follow', this.#settings(NO_UPGRADE));
      }
      this.#checkout.noteReport(await control.request('status', { pids, entry: cluster().entry }));
      this.#problem = undefined;
    } catch (error) {
      if (error instanceof ReplicaUnavailableError) this.#checkout.noteUnavailable();
      else this.#problem = describeError(error);
    }
  }

  /** Returns whether this node has the start lock. */
  #lockAsReplica(): boolean {
    this.#dropStaleLock();
    if (this.#lock !== undefined) return true;
    this.#lock = openLocked(this.lock_path);
    this.#recorded = undefined;
    if (this.#lock !== undefined) this.record('replica');
    return this.#lock !== undefined;
  }

  /**
   * A marker may have been deleted, or a link changed. Without one, `paxosd copy` would export a replica's
   * copy.
   */
  #dropStaleLock(): void {
    if (this.#lock === undefined) return;
    const is_marked = this.paths.every((path) => readMarker(path)?.state === 'replica');
    if (!is_marked || !isAt(this.lock_path, this.#lock)) this.#unlock();
  }

  #unlock(): void {
    if (this.#lock !== undefined) closeSync(this.#lock);
    this.#lock = undefined;
  }

  get ineligible(): Condition | undefined {
    return this.#checkout.ineligibleFor(this.#problem ?? this.#checkout.failure);
  }

  /** Another process has a database open. It may be gone by the time of a failover. */
  get conflict(): string | undefined {
    return this.#checkout.conflict;
  }

  get checkout_wait(): Condition | undefined {
    if (this.#is_path_shared || this.#checkout.is_ready) return undefined;
    const writing = `it is still writing the replicated database to ${this.#options.databases.join(', ')}`;
    return { code: 'checkout-incomplete', text: this.conflict ?? writing };
  }

  get in_use(): readonly string[] {
    return this.#checkout.in_use;
  }

  get copy(): CopyProgress | undefined {
    return this.#checkout.copy;
  }

  /** The size of the databases and their journals in the store. */
  get bytes(): number {
    return this.#checkout.last?.bytes ?? 0;
  }

  /** The databases that were moved aside on this machine. */
  get set_aside(): SetAside | undefined {
    try {
      const paths = this.paths.flatMap((path) => [...setAsidePaths(path), discardedPath(path)]);
      const sizes = paths.map(bytesWithJournals).filter((bytes) => bytes > 0);
      return sizes.length === 0
        ? undefined
        : { files: sizes.length, bytes: sizes.reduce((sum, bytes) => sum + bytes, 0) };
    } catch {
      // The directory cannot be read, which `ineligible` reports.
      return undefined;
    }
  }

  close(): void {
    this.#unlock();
    this.#users?.close();
    this.#users = undefined;
  }
}

/** A reader may create an empty WAL. */
function walStamp(path: string): string {
  return sizeOf(`${path}-wal`) > 0 ? stampAt(`${path}-wal`) : '';
}

function offlineEditText(path: string): string {
  const edited = unusedDatabasePath((number) => `${path}.edited-${number}`);
  // Without mode=ro, sqlite3 would create a missing source and restore it as an empty database.
  const restore = `.restore ${pathToFileURL(edited).href}?mode=ro`;
  return (
    `--keep: ${path} was modified while the node was stopped, and the cluster does not have those changes. ` +
    `Rename it to ${edited}, and its -wal file, if there is one, to ${edited}-wal. Then start the node. ` +
    "To replace the cluster's database with it, which discards any later writes, copy those files to " +
    `the primary and run there: sqlite3 ${quote(path)} ${quote(restore)}`
  );
}
