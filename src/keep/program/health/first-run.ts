/**
 * Records, in the data directory, that the program has accepted clients on this node. Until it has, a missing library
 * or a wrong permission may surface only at a failover, so the status suggests a switchover.
 *
 * Without the record, a failed `paxosd setup` restores the service on the files of a cluster's only member. After a
 * power failure, those may lack writes that the log has. An only voter therefore flushes the record before it serves.
 */
import { closeSync, fsyncSync, openSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pathExists } from '../../../common/file-io.js';
import { forStatus } from '../../common/for-status.js';

export function servedPath(data_dir: string): string {
  return join(data_dir, 'program-served');
}

export class FirstRun {
  readonly #path: string;
  #has_served: boolean;
  /** A record that an earlier process has created may still be only in the page cache. */
  #is_durable = false;

  constructor(data_dir: string) {
    this.#path = servedPath(data_dir);
    this.#has_served = forStatus(() => pathExists(this.#path), false);
  }

  get has_served(): boolean {
    return this.#has_served;
  }

  /**
   * Call before the proxy connects a client. Throws if an only voter cannot store the record. A node with other
   * voters does not wait for the disk, which would delay its heartbeats.
   */
  noteServing(is_only_voter: boolean): void {
    if (is_only_voter && !this.#is_durable) {
      createDurably(this.#path);
      this.#is_durable = true;
    } else if (!this.#has_served) {
      // `VolumeMonitor` reports a disk that cannot be written.
      writeFile(this.#path, '').catch(() => undefined);
    }
    this.#has_served = true;
  }
}

function createDurably(path: string): void {
  flush(openSync(path, 'w'));
  flush(openSync(dirname(path), 'r'));
}

function flush(fd: number): void {
  try {
    fsyncSync(fd);
  } finally {
    closeSync(fd);
  }
}
