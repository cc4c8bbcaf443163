import { closeSync, constants, fstatSync, futimesSync, type BigIntStats } from 'node:fs';
import { KeepError } from '../common/errors.js';
import type { Attached } from './attach.js';
import { openToUse } from './database-file.js';
import { stampAt, stampOf } from './paths.js';
import { scanWalSync } from './wal-index-recovery.js';

/** Timestamps are coarse, up to 2 s. Setting mtime this far back makes every later write change it. */
const BACKDATE_MS = 2_000;

/**
 * Detects writes that the wal-index does not announce, and that would therefore not be replicated: writes to
 * the main file (`cp`, sql.js), and commits to the WAL by a SQLite without shared memory (node-sqlite3-wasm).
 */
export class WriteGuard {
  readonly #path: string;
  readonly #files: Attached;
  /** The stamp of the main file after the last write that is accounted for. */
  stamp: string;
  is_modified = false;
  /**
   * The state of the wal-index and the WAL, until the first commit shows that the program uses the wal-index.
   */
  #unproven: { readonly changes: number; wal: string } | undefined;

  constructor(path: string, files: Attached) {
    this.#path = path;
    this.#files = files;
    this.stamp = this.#current;
    this.expectNewWriter();
  }

  /** The commits so far do not show that the next writer uses the wal-index. */
  expectNewWriter(): void {
    this.#unproven = { changes: this.#files.index.changes, wal: stampAt(`${this.#path}-wal`) };
  }

  get is_writer_proven(): boolean {
    return this.#unproven === undefined;
  }

  get #current(): string {
    return stampOf(fstatSync(this.#files.db, { bigint: true }));
  }

  /** Accepts the main file as it is, after a checkpoint. */
  trust(): void {
    try {
      const time = new Date(Date.now() - BACKDATE_MS);
      futimesSync(this.#files.db, time, time);
    } catch {
      // Only the owner may set the time. The size and later timestamps are still compared.
    }
    this.stamp = this.#current;
    this.is_modified = false;
  }

  /** Whether a checkpoint may run. It must not hide a write by another process. */
  isUnchanged(): boolean {
    return this.#current === this.stamp;
  }

  /**
   * Returns a function that accepts the main file as it is now, to be called once its contents are verified.
   */
  beginCheck(): () => void {
    const stamp = this.#current;
    return () => (this.stamp = stamp);
  }

  /**
   * Sets `is_modified` from the main file's `stats`, and throws if the WAL has a commit that the wal-index
   * lacks.
   */
  check(stats: BigIntStats): void {
    const { hold, index } = this.#files;
    this.is_modified = hold.isHolding && stampOf(stats) !== this.stamp;
    if (index.changes !== this.#unproven?.changes) this.#unproven = undefined;
    if (this.#unproven === undefined) return;
    const wal = stampAt(`${this.#path}-wal`);
    // A writer that holds the lock uses the wal-index, and will announce its commit.
    if (wal === this.#unproven.wal || wal.split(' ')[1] === '0' || !hold.tryLockWriters()) return;
    try {
      if (index.refresh() && index.changes === this.#unproven.changes && this.#hasHiddenCommit())
        throw this.#hidden();
      this.#unproven.wal = wal;
    } finally {
      hold.unlockWriters();
    }
  }

  #hasHiddenCommit(): boolean {
    const { index } = this.#files;
    const fd = openToUse(`${this.#path}-wal`, constants.O_RDONLY);
    if (fd === undefined) return false;
    try {
      const wal = scanWalSync(fd);
      return (
        wal !== undefined && wal.frames > (wal.salts.readBigUInt64LE() === index.salts ? index.frames : 0)
      );
    } finally {
      closeSync(fd);
    }
  }

  #hidden(): KeepError {
    return new KeepError(
      'bypassed',
      `Cannot replicate ${this.#path}: its WAL has a commit that is missing from the -shm file. The program was killed during ` +
        'the commit, or its SQLite has no shared memory, like node-sqlite3-wasm; use a native SQLite library. ' +
        'Restarting the program from the replica.',
    );
  }

  overwritten(): KeepError {
    return new KeepError(
      'bypassed',
      `Cannot replicate ${this.#path}: the file was overwritten directly instead of through its WAL. To load a backup, use ` +
        '".restore" in the sqlite3 shell instead of cp. Libraries that rewrite the file, like sql.js, are not supported. ' +
        'Restarting the program from the replica.',
    );
  }
}
