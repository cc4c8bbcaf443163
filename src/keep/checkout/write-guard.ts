/**
 * Keeps other processes out of one file while the checkout writes to it (D18).
 *
 * The checkout checks a file's stamp, writes, and takes a new stamp. A foreign write in between would be part
 * of the new stamp, and would pass for replicated data. Each such step therefore runs between `tryEnter` and
 * `leave`, under a write lease.
 *
 * Where there is no lease, the guard locks the file instead, or the database to which it belongs, until
 * `close`. That excludes SQLite and other programs that use locks, but no others.
 */
import { closeSync, constants } from 'node:fs';
import { hasCode } from '../../common/errors.js';
import { tryLock } from '../../journal/native-lock.js';
import { openFile } from '../fs/paths.js';
import { endLease } from '../fs/write-leases.js';
import { databaseOfJournal } from './companions.js';

export interface WriteGuardOptions {
  readonly path: string;
  readonly fd: number;
  readonly tryLease: (fd: number) => 'granted' | 'busy' | 'failed';
}

export class WriteGuard {
  readonly #options: WriteGuardOptions;
  #state: 'outside' | 'leased' | 'locked' = 'outside';
  #lock_fd: number | undefined;
  /**
   * Whether another process may have written to the file unnoticed, so that it must be compared afterwards.
   */
  needs_comparison = false;

  constructor(options: WriteGuardOptions) {
    this.#options = options;
  }

  /**
   * Returns false if another process uses the file. If `may_share`, only a process with a lock on it counts.
   */
  tryEnter(may_share: boolean): boolean {
    if (this.#state === 'locked') return true;
    const lease = this.#options.tryLease(this.#options.fd);
    if (lease === 'granted') {
      this.#state = 'leased';
      return true;
    }
    if (lease === 'busy' && !may_share) return false;
    if (!this.#tryLock()) return false;
    this.#state = 'locked';
    this.needs_comparison ||= lease === 'busy';
    return true;
  }

  #tryLock(): boolean {
    const { path } = this.#options;
    try {
      this.#lock_fd ??= openFile(databaseOfJournal(path) ?? path, constants.O_RDWR);
    } catch (error) {
      // Such a path is no database that a connection could write.
      if (!['EACCES', 'EISDIR', 'ETXTBSY'].some((code) => hasCode(error, code))) throw error;
    }
    return this.#lock_fd === undefined || tryLock(this.#lock_fd);
  }

  leave(): void {
    if (this.#state !== 'leased') return;
    this.#state = 'outside';
    const was_held = endLease(this.#options.fd);
    this.needs_comparison ||= !was_held;
  }

  close(): void {
    if (this.#lock_fd !== undefined) closeSync(this.#lock_fd);
    this.#lock_fd = undefined;
  }
}
