import { closeSync, constants, fstatSync } from 'node:fs';
import { readFullySync } from '../../common/file-io.js';
import type { Log } from '../../common/logging.js';
import { KeepError } from '../common/errors.js';
import { attach, detach, type Attached } from '../sqlite/attach.js';
import { openToUse } from '../sqlite/database-file.js';
import { isCheckpointRunning } from '../sqlite/locks.js';
import { isAt } from '../sqlite/paths.js';
import { WAL_SALTS_OFFSET } from '../sqlite/wal-frames.js';
import { identityOf } from '../fs/paths.js';

/** The switch to WAL mode takes an exclusive lock for a moment, so it waits for a pause between writes. */
export const QUIET_MS = 200;

/** Eight times the size at which SQLite checkpoints by default. */
export const LONG_WAL_BYTES = 32 * 2 ** 20;

const RESTORE_ADVICE = 'To load a backup, use ".restore" in the sqlite3 shell';

/**
 * Keeps a database of `--keep FILE` in WAL mode, and open like an idle connection. Otherwise a program that
 * reconnects for each request would checkpoint each time, and the whole file would be compared.
 *
 * The pin leaves a WAL next to a database that the program has closed, so replacing that file is no longer safe.
 * `endCut` refuses such a change. `--keep DIR` must replicate it, and therefore pins nothing.
 */
export class PinnedDatabase {
  readonly #path: string;
  #files: (Attached & { readonly identity: string }) | undefined;
  /** The WAL, once it exists. SQLite never deletes that of a pinned database. */
  #wal: number | undefined;
  /** `#checkpoints` before the current cut began, and before the last valid one. */
  #before_cut: string | undefined;
  #before_last_cut: string | undefined;
  /** The size of the frames that no checkpoint had reached at the last `checkGrowth`. */
  #backlog_bytes = 0;
  #has_warned = false;

  constructor(path: string) {
    this.#path = path;
  }

  get is_pinned(): boolean {
    return this.#files !== undefined;
  }

  attach(): 'attached' | 'switched' | KeepError {
    try {
      const files = attach(this.#path);
      this.#files = { ...files, identity: identityOf(fstatSync(files.db, { bigint: true })) };
      return files.was_switched ? 'switched' : 'attached';
    } catch (error) {
      if (error instanceof KeepError) return error;
      throw error;
    }
  }

  /** Called every second. The pin prevents the checkpoint at a close, so only the program can limit the WAL. */
  checkGrowth(log: Log): void {
    const [index, before] = [this.#files?.index, this.#backlog_bytes];
    try {
      if (this.#has_warned || index?.refresh() !== true) return;
    } catch (error) {
      // SQLite rebuilds a damaged wal-index. Until then, the other periodic checks must still run.
      if (error instanceof KeepError) return;
      throw error;
    }
    this.#backlog_bytes = (index.frames - index.attempted) * index.pageSize;
    this.#has_warned = before >= LONG_WAL_BYTES && this.#backlog_bytes > before;
    if (!this.#has_warned) return;
    const text = `${this.#path}-wal keeps growing without a checkpoint, and can fill the disks of all nodes. Enable wal_autocheckpoint in the program, and end long read transactions`;
    log('warn', 'keep-wal', text);
  }

  /** Changes with every checkpoint that writes to the main file. */
  get #checkpoints(): string | undefined {
    const index = this.#files?.index;
    return index?.refresh() === true ? [index.salts, index.attempted, index.copied].join() : undefined;
  }

  beginCut(): void {
    this.#before_cut = this.#checkpoints;
  }

  /** See `DatabaseFilter.endCut`. `identity` and `is_changed` describe the main file in the cut. */
  endCut(identity: string | undefined, is_changed: boolean): void {
    const [files, before] = [this.#files, this.#before_last_cut];
    this.#before_last_cut = this.#before_cut;
    if (files === undefined) return;
    if (identity !== files.identity) {
      throw new KeepError(
        'replaced',
        `cannot replicate ${this.#path}: it was deleted or replaced. ${RESTORE_ADVICE}`,
      );
    }
    this.verifyWal();
    const hasCheckpointed = (): boolean => before === undefined || before !== this.#checkpoints;
    // A checkpoint may end between the first two tests.
    if (!is_changed || hasCheckpointed() || isCheckpointRunning(files.shm) || hasCheckpointed()) return;
    throw new KeepError(
      'bypassed',
      `cannot replicate ${this.#path}: the file was overwritten directly instead of through its WAL. ` +
        `${RESTORE_ADVICE} instead of cp. Libraries that rewrite the file, like sql.js, are not supported`,
    );
  }

  /**
   * Throws a KeepError that ends the epoch unless the files at the path have every commit. A cut would otherwise
   * delete acknowledged commits from the replicas, and miss the later ones of connections that remain open.
   */
  verifyWal(): void {
    if (this.#files === undefined || this.#hasIntactWal(this.#files)) return;
    throw new KeepError(
      'damaged',
      `cannot replicate ${this.#path}: its -wal or -shm file was deleted or overwritten. ` +
        'The WAL holds committed transactions, so make sure that no script removes these files',
    );
  }

  #hasIntactWal({ shm, index }: Attached): boolean {
    const salts = index.refresh() && index.frames > 0 ? index.salts : undefined;
    const wal = (this.#wal ??= openToUse(`${this.#path}-wal`, constants.O_RDONLY));
    if (!isAt(`${this.#path}-shm`, shm) || (wal !== undefined && !isAt(`${this.#path}-wal`, wal))) {
      return false;
    }
    if (salts === undefined || (wal !== undefined && saltsOf(wal) === salts)) return true;
    // A reset changes the salts in the wal-index before it changes the WAL.
    return index.refresh() && index.salts !== salts;
  }

  close(): void {
    if (this.#files !== undefined) detach(this.#path, this.#files);
    if (this.#wal !== undefined) closeSync(this.#wal);
    this.#files = this.#wal = undefined;
  }
}

function saltsOf(wal: number): bigint | undefined {
  const bytes = Buffer.alloc(8);
  return readFullySync(wal, bytes, WAL_SALTS_OFFSET) === 8 ? bytes.readBigUInt64LE() : undefined;
}
