import { closeSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { hasCode } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { checkOutReplica, readReplicaState, replicaPath } from '../replica/replica.js';
import { isMountPoint } from '../sqlite/paths.js';
import type { FilePosition } from '../sqlite/wal-reader.js';
import { ensureDirectory, markerPath, MarkerWriter, openLocked, type Marker } from './marker.js';
import { bytesWithJournals, discardedPath, removeDatabase, setAsidePaths } from './set-aside.js';
import { WorkingFile } from './working-file.js';
import type { SetAside } from '../../cluster/members/program-status.js';

/** On a replica, an unknown database is moved aside once it has been unchanged for this long. */
const QUIET_MS = 3_000;

/** How long a new primary waits for another process, such as a backup, to close the old database. */
const CLOSE_MS = 3_000;
const RETRY_MS = 20;

export interface WorkingFilesOptions {
  /** The `--keep` paths. */
  readonly paths: readonly string[];
  /** The directory of this node's replica. */
  readonly replica_dir: string;
  /** False once a replicated directory has taken the place of the databases. Default: true. */
  readonly isActive?: () => boolean;
  /** Whether a write to the volume would block. */
  readonly isStalled?: () => boolean;
  readonly isOwn: (marker: Marker) => boolean;
  readonly log: Log;
}

/**
 * The databases that the program opens. Each epoch starts with fresh copies of the replica (R5).
 *
 * The marker of the first database is also the start lock. The program's processes inherit it, so it is held
 * until the last of them exits. This keeps nodes that share a machine and a path from disturbing each other.
 */
export class WorkingFiles {
  readonly #options: WorkingFilesOptions;
  readonly #all: readonly WorkingFile[];
  #markers: { readonly lock: string; readonly writers: readonly MarkerWriter[] } | undefined;

  constructor(options: WorkingFilesOptions) {
    const { paths, replica_dir, isOwn, log } = options;
    this.#options = options;
    this.#all = paths.map(
      (path, i) => new WorkingFile({ path, replica: replicaPath(replica_dir, i), isOwn, log }),
    );
  }

  get #files(): readonly WorkingFile[] {
    return this.#options.isActive?.() === false ? [] : this.#all;
  }

  /** The paths with symbolic links resolved. */
  get paths(): string[] {
    return this.#files.map(({ path }) => path);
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
      // The directory cannot be read, which `whyNoCheckout` reports.
      return undefined;
    }
  }

  get lock_path(): string {
    return markerPath(this.paths[0] ?? '');
  }

  /** Returns why the node must not start with these files, or undefined. */
  async fault(): Promise<string | undefined> {
    const epochs = readReplicaState(this.#options.replica_dir)?.epochs;
    for (const file of this.#files) {
      const { path } = file;
      if (isMountPoint(path))
        return `--keep: ${path} is a mount point, so it cannot be replaced at a failover or restart. Mount its directory instead`;
      if (epochs?.has_files === true && (await file.wasEditedOffline(epochs.epoch)))
        return (
          `--keep: ${path} was modified while the node was stopped, and the cluster does not have those changes. ` +
          `Rename it to ${path}.edited, together with its -wal file if there is one, and start the node. ` +
          `To replace the cluster's database with it, including any later writes, run on the primary: sqlite3 ${path} ".restore ${path}.edited"`
        );
    }
    return undefined;
  }

  /** Returns a descriptor with the start lock, or undefined while another process holds it. */
  lock(): number | undefined {
    // A program that creates its own directory has not done so before its first start on this machine.
    for (const path of this.paths) ensureDirectory(dirname(path));
    return openLocked(this.lock_path);
  }

  unlock(lock: number): void {
    closeSync(lock);
  }

  /** Prepares the first epoch, which starts with the user's databases, or the checkout of a directory. */
  async adopt(): Promise<void> {
    for (const file of this.#all) await file.removePlaceholder();
  }

  /**
   * Replaces the files with copies of the replica. Returns false if the replica is not at the start of
   * `epoch` or changed during the copy. `modes` are the file modes on the previous primary.
   */
  async replace(epoch: number, modes: readonly number[] = []): Promise<boolean> {
    const { replica_dir } = this.#options;
    if (readReplicaState(replica_dir)?.epochs.epoch !== epoch) return false;
    // The old files go first, because the volume may not have space for both.
    for (const file of this.#files) await clearWhenClosed(file);
    try {
      if (!(await this.#stage(epoch))) return false;
      for (const [i, file] of this.#files.entries()) await file.install(modes[i]);
      return true;
    } finally {
      for (const file of this.#files) await rm(file.staging_path, { force: true });
    }
  }

  async #stage(epoch: number): Promise<boolean> {
    const { replica_dir, log } = this.#options;
    const targets = this.#files.map((file) => file.staging_path);
    try {
      return await checkOutReplica(replica_dir, epoch, targets, log);
    } catch (error) {
      if (!hasCode(error, 'ENOSPC')) throw error;
      for (const path of this.paths) await removeDatabase(discardedPath(path));
      return checkOutReplica(replica_dir, epoch, targets, log);
    }
  }

  /**
   * Replaces any database on a replica with a placeholder, unless another node on this machine is using it.
   */
  async retire(quiet_ms = QUIET_MS): Promise<void> {
    const files = this.#files.filter((file) => file.has_data);
    const lock = files.length === 0 ? undefined : this.lock();
    if (lock === undefined) return;
    try {
      for (const file of files) if (await file.clear(quiet_ms)) await file.leavePlaceholder();
    } finally {
      this.unlock(lock);
    }
  }

  /** Records in the markers how much of each database is in the log. */
  record(marker: Omit<Marker, 'file' | 'lock'>, positions: readonly (FilePosition | undefined)[]): void {
    if (this.#options.isStalled?.() === true) return;
    this.#markers ??= { lock: this.lock_path, writers: this.paths.map((path) => new MarkerWriter(path)) };
    const { lock, writers } = this.#markers;
    for (const [i, writer] of writers.entries()) writer.write({ ...marker, lock, file: positions[i] });
  }

  /** Closes the markers at the end of an epoch. */
  endRecording(): void {
    for (const writer of this.#markers?.writers ?? []) writer.close();
    this.#markers = undefined;
  }
}

async function clearWhenClosed(file: WorkingFile): Promise<void> {
  const end_ms = performance.now() + CLOSE_MS;
  while (file.is_open && performance.now() < end_ms) await pause(RETRY_MS);
  await file.clear();
}
