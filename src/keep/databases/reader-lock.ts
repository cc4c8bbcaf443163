/**
 * Holds SQLite's shared lock on the database of a replica between two updates. A user's connection is then never the
 * last one, and does not checkpoint when it closes, which would look like a write and cost a copy of the database.
 * The data is safe without this lock (checkout/file-users.ts).
 */
import { closeSync } from 'node:fs';
import { hasCode } from '../../common/errors.js';
import { tryLockRange } from '../../journal/native-lock.js';
import { openFile, toBytePath } from '../fs/paths.js';
import { SHARED } from '../sqlite/locks.js';

export class ReaderLock {
  readonly #path: string;
  #fd: number | undefined;
  #is_closed = false;

  constructor(path: string) {
    this.#path = toBytePath(path);
  }

  /** Locks the file that is at the path now, if that is possible. */
  take(): void {
    this.release();
    if (this.#is_closed) return;
    try {
      this.#fd = openFile(this.#path);
    } catch (error) {
      if (!hasCode(error, 'EACCES')) throw error;
    }
    if (this.#fd !== undefined) tryLockRange(this.#fd, SHARED, 'shared');
  }

  /** Call before an update, which would take this descriptor for another process. */
  release(): void {
    const fd = this.#fd;
    this.#fd = undefined;
    if (fd !== undefined) closeSync(fd);
  }

  close(): void {
    this.#is_closed = true;
    this.release();
  }
}
