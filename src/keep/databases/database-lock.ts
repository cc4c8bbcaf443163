/**
 * Holds SQLite's own locks on the database of a replica, because a user may open it while the checkout maintains it.
 *
 * During an update the lock is exclusive, which keeps connections out. Between updates it is shared, so a reader is
 * never the last connection and does not checkpoint when it closes, which would look like a write. A lock belongs to a
 * file and not to its path, so each call first reopens the path if the file was replaced.
 */
import { closeSync, constants, fstatSync } from 'node:fs';
import { hasCode } from '../../common/errors.js';
import { tryLockRange, unlockRange } from '../../journal/native-lock.js';
import { describeProcesses, processesWithOpen } from '../../process/processes.js';
import { KeepError } from '../common/errors.js';
import { ALL_OF_DATABASE, BEFORE_SHARED, SHARED } from '../sqlite/locks.js';
import { identityOf, lstat, openFile, toBytePath } from '../fs/paths.js';

export class DatabaseLock {
  readonly #path: string;
  #file: { readonly fd: number; readonly identity: string } | undefined;
  #is_closed = false;

  constructor(path: string) {
    this.#path = path;
  }

  /** Throws a KeepError if another process has the database open. */
  excludeOthers(): void {
    const fd = this.#open();
    if (fd === undefined || tryLockRange(fd, ALL_OF_DATABASE, 'exclusive')) return;
    const users = describeProcesses(processesWithOpen(this.#path));
    throw new KeepError(
      'in-use',
      `cannot replace ${this.#path}: it is open in ${users}, whose later commits would be lost. Stop that process`,
    );
  }

  admitReaders(): void {
    const fd = this.#open();
    if (fd !== undefined && tryLockRange(fd, SHARED, 'shared')) unlockRange(fd, BEFORE_SHARED);
  }

  /** Returns a descriptor of the file that is at the path now. */
  #open(): number | undefined {
    const path = toBytePath(this.#path);
    const stats = this.#is_closed ? undefined : lstat(path);
    if (this.#file?.identity !== (stats && identityOf(stats))) this.#release();
    if (this.#file !== undefined || stats?.isFile() !== true) return this.#file?.fd;
    try {
      const fd = openFile(path, constants.O_RDWR);
      if (fd !== undefined) this.#file = { fd, identity: identityOf(fstatSync(fd, { bigint: true })) };
      return fd;
    } catch (error) {
      // A read-only database has no writer.
      if (hasCode(error, 'EACCES') && (stats.mode & 0o222n) === 0n) return undefined;
      throw error;
    }
  }

  #release(): void {
    const file = this.#file;
    this.#file = undefined;
    if (file !== undefined) closeSync(file.fd);
  }

  close(): void {
    this.#is_closed = true;
    this.#release();
  }
}
