/**
 * Holds SQLite's own locks on a database that `--keep FILE` names, so that users can read it on a replica.
 *
 * During an update the lock is exclusive, so no connection sees the main file and the WAL in different
 * states. Between updates it is shared, so a reader is never the last connection and does not checkpoint when
 * it closes. That would look like a write, and cost a copy of the database. The data is safe without these
 * locks (file-users.ts).
 *
 * A second descriptor would make every lease fail, so the checkout also writes through this one.
 */
import { closeSync, constants, fstatSync } from 'node:fs';
import { hasCode } from '../../common/errors.js';
import { tryLockRange, unlockRange } from '../../journal/native-lock.js';
import { identityOf, lstat, openFile } from '../fs/paths.js';
import { ALL_OF_DATABASE, BEFORE_SHARED, SHARED } from '../sqlite/locks.js';

export class DatabaseLock {
  readonly #path: string;
  #file: { readonly fd: number; readonly identity: string } | undefined;
  #is_closed = false;

  /** `path` is a byte path. */
  constructor(path: string) {
    this.#path = path;
  }

  /** Returns false while a connection has a lock on the database. */
  tryExclude(): boolean {
    const fd = this.open();
    return fd === undefined || tryLockRange(fd, ALL_OF_DATABASE, 'exclusive');
  }

  admitReaders(): void {
    const fd = this.open();
    if (fd !== undefined && tryLockRange(fd, SHARED, 'shared')) unlockRange(fd, BEFORE_SHARED);
  }

  /**
   * Returns a writable descriptor of the file that is at the path now, if possible. The caller must not close
   * it.
   */
  open(): number | undefined {
    const stats = this.#is_closed ? undefined : lstat(this.#path);
    if (this.#file?.identity !== (stats && identityOf(stats))) this.release();
    if (this.#file !== undefined || stats?.isFile() !== true) return this.#file?.fd;
    let fd: number | undefined;
    try {
      fd = openFile(this.#path, constants.O_RDWR);
      if (fd !== undefined) this.#file = { fd, identity: identityOf(fstatSync(fd, { bigint: true })) };
      return fd;
    } catch (error) {
      if (fd !== undefined) closeSync(fd);
      if (hasCode(error, 'EACCES')) return undefined;
      throw error;
    }
  }

  release(): void {
    const file = this.#file;
    this.#file = undefined;
    if (file !== undefined) closeSync(file.fd);
  }

  close(): void {
    this.#is_closed = true;
    this.release();
  }
}
