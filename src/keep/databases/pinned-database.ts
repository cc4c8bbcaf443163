/**
 * *Pins* a database of `--keep FILE` on the primary: keeps it in WAL mode, and open like an idle connection.
 *
 * The capture is cheap while a database has a WAL, because it then compares only new frames and checkpointed
 * pages. But SQLite's last connection checkpoints and deletes the WAL when it closes. With a program that
 * reconnects for each request, the whole file would be compared for each response. With the pin, no
 * connection of the program is the last one, so the WAL stays.
 *
 * A database is unpinned until `attach` succeeds, and then pinned until `close`. Nothing is checked while it
 * is unpinned.
 *
 * The pin has a cost: a WAL with commits remains next to a database that the program has closed. If a script
 * then runs `cp backup.db app.db`, SQLite applies that WAL to unrelated contents. `--keep DIR` must replicate
 * such changes, and therefore pins nothing. Here, `endCut` requires these invariants before a cut is
 * committed:
 *
 * - The main file is still the one that was pinned.
 * - The `-wal` and `-shm` files are still the open ones. If the WAL has commits, both have the same salts,
 *   which identify one generation of the WAL.
 * - The main file has changed only if a checkpoint has run since the previous cut began, because nothing else
 *   in SQLite writes to it in WAL mode.
 *
 * A violation ends the epoch, so the change reaches no replica, and the buffered output reaches no client.
 */
import { closeSync, constants, fstatSync } from 'node:fs';
import { readFullySync } from '../../common/file-io.js';
import type { Log } from '../../common/logging.js';
import { KeepError } from '../common/errors.js';
import { attach, detach, type Attached } from '../sqlite/attach.js';
import { openToUse } from '../sqlite/database-file.js';
import { isCheckpointRunning } from '../sqlite/locks.js';
import { isAt, stampAt } from '../sqlite/paths.js';
import { WAL_SALTS_OFFSET } from '../sqlite/wal-frames.js';
import { identityOf } from '../fs/paths.js';

/** The switch to WAL mode takes an exclusive lock for a moment, so it waits for a pause between writes. */
export const QUIET_MS = 200;

/** Eight times the size at which SQLite checkpoints by default. */
export const LONG_WAL_BYTES = 32 * 2 ** 20;

const RESTORE_ADVICE = 'To load a backup, use ".restore file:BACKUP?mode=ro" in the sqlite3 shell';

export class PinnedDatabase {
  readonly #path: string;
  #files: (Attached & { readonly identity: string }) | undefined;
  /** The WAL, once it exists. SQLite never deletes that of a pinned database. */
  #wal: number | undefined;
  /** `#checkpoints` before the current cut began, and before the last valid one. */
  #before_cut: string | undefined;
  #before_last_cut: string | undefined;
  /** The stamp of the main file before the current cut began. */
  #stamp_before_cut: string | undefined;
  /** While the main file has this stamp, it is the one that the last valid cut has found with the WAL. */
  verified_stamp: string | undefined;
  /** The size of the frames that no checkpoint had reached at the last `checkGrowth`. */
  #backlog_bytes = 0;
  #has_warned = false;

  constructor(path: string) {
    this.#path = path;
  }

  get is_pinned(): boolean {
    return this.#files !== undefined;
  }

  /** The identity of the main file, while it is pinned. */
  get identity(): string | undefined {
    return this.#files?.identity;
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

  /**
   * Called every second. The pin prevents the checkpoint at a close, so only the program can limit the WAL.
   */
  checkGrowth(log: Log): void {
    const index = this.#files?.index;
    const before = this.#backlog_bytes;
    try {
      if (this.#has_warned || index?.refresh() !== true) return;
    } catch (error) {
      // SQLite rebuilds a damaged wal-index. Until then, the other periodic checks must still run.
      if (error instanceof KeepError) return;
      throw error;
    }
    this.#backlog_bytes = (index.frames - index.attempted) * index.page_size;
    this.#has_warned = before >= LONG_WAL_BYTES && this.#backlog_bytes > before;
    if (!this.#has_warned) return;
    const text =
      `${this.#path}-wal keeps growing without a checkpoint, and can fill the disks of all nodes. ` +
      'Enable wal_autocheckpoint in the program, and end long read transactions';
    log('warn', 'keep-wal', text);
  }

  /** Changes with every checkpoint that writes to the main file. */
  get #checkpoints(): string | undefined {
    const index = this.#files?.index;
    return index?.refresh() === true ? [index.salts, index.attempted, index.copied].join() : undefined;
  }

  beginCut(): void {
    this.#before_cut = this.#checkpoints;
    this.#stamp_before_cut = this.is_pinned ? stampAt(this.#path) : undefined;
  }

  /** See `DatabaseFilter.endCut`. `identity` and `is_changed` describe the main file in the cut. */
  endCut(identity: string | undefined, is_changed: boolean): void {
    const files = this.#files;
    const before = this.#before_last_cut;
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
    // A checkpoint may end between the first two tests, which both miss it, so the first is repeated.
    if (is_changed && !(hasCheckpointed() || isCheckpointRunning(files.shm) || hasCheckpointed())) {
      throw new KeepError(
        'bypassed',
        `cannot replicate ${this.#path}: the file was overwritten directly instead of through its WAL. ` +
          `${RESTORE_ADVICE} instead of cp. Libraries that rewrite the file, like sql.js, are not supported`,
      );
    }
    this.verified_stamp = this.#stamp_before_cut;
  }

  /**
   * Throws a KeepError that ends the epoch unless the files at the path have every commit. A cut would
   * otherwise delete acknowledged commits from the replicas, and miss the later ones of connections that
   * remain open.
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
    this.#wal ??= openToUse(`${this.#path}-wal`, constants.O_RDONLY);
    const wal = this.#wal;
    if (!isAt(`${this.#path}-shm`, shm)) return false;
    if (wal !== undefined && !isAt(`${this.#path}-wal`, wal)) return false;
    // Without committed frames, the WAL has nothing to lose.
    if (salts === undefined) return true;
    if (wal !== undefined && saltsOf(wal) === salts) return true;
    // The salts also differ if SQLite has just reset the WAL. A reset changes the wal-index first, so in that
    // case a second reading shows new salts there too.
    return index.refresh() && index.salts !== salts;
  }

  close(): void {
    if (this.#files !== undefined) detach(this.#path, this.#files);
    if (this.#wal !== undefined) closeSync(this.#wal);
    this.#wal = undefined;
    this.#files = undefined;
  }
}

function saltsOf(wal: number): bigint | undefined {
  const bytes = Buffer.alloc(8);
  return readFullySync(wal, bytes, WAL_SALTS_OFFSET) === 8 ? bytes.readBigUInt64LE() : undefined;
}
