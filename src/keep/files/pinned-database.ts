import { fstatSync, statSync } from 'node:fs';
import type { Log } from '../../common/logging.js';
import { KeepError } from '../common/errors.js';
import { attach, detach, type Attached } from '../sqlite/attach.js';

/** The switch to WAL mode takes an exclusive lock for a moment, so it waits for a pause between writes. */
const QUIET_MS = 200;

/**
 * Keeps a database that `--keep` names inside the directory in WAL mode, and open like an idle connection.
 * Otherwise a program that reconnects for each request would checkpoint each time, and the whole file would be
 * compared. This only saves time: replication does not depend on it.
 */
export class PinnedDatabase {
  readonly #path: string;
  readonly #log: Log;
  #files: Attached | undefined;

  constructor(path: string, log: Log) {
    this.#path = path;
    this.#log = log;
  }

  /** `is_idle`: the program is not running. */
  poll(is_idle: boolean): void {
    try {
      const stats = statSync(this.#path, { throwIfNoEntry: false });
      if (this.#files !== undefined && fstatSync(this.#files.db).ino !== stats?.ino) this.close();
      if (this.#files !== undefined || stats === undefined || stats.size === 0) return;
      if (!is_idle && Math.abs(Date.now() - stats.mtimeMs) < QUIET_MS) return;
      this.#files = attach(this.#path, false);
      this.#files.hold.end();
      if (this.#files.was_switched)
        this.#log('info', 'keep-wal', `switched ${this.#path} to journal_mode=WAL`);
    } catch (error) {
      if (!(error instanceof KeepError)) throw error;
      this.#log('debug', 'keep-wal', error.message);
    }
  }

  close(): void {
    if (this.#files !== undefined) detach(this.#path, this.#files);
    this.#files = undefined;
  }
}
