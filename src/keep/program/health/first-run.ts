/**
 * Records, in the data directory, that the program has accepted clients on this node. Until it has, a missing library
 * or a wrong permission may surface only at a failover, so the status suggests a switchover. No guarantee depends on
 * the record: if it is lost, that suggestion returns, and a failed `paxosd setup` may restore the service on the
 * files of a cluster's only member.
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathExists } from '../../../common/file-io.js';
import { forStatus } from '../../common/for-status.js';

export function servedPath(data_dir: string): string {
  return join(data_dir, 'program-served');
}

export class FirstRun {
  readonly #path: string;
  #has_served: boolean;

  constructor(data_dir: string) {
    this.#path = servedPath(data_dir);
    this.#has_served = forStatus(() => pathExists(this.#path), false);
  }

  get has_served(): boolean {
    return this.#has_served;
  }

  noteServing(): void {
    if (this.#has_served) return;
    this.#has_served = true;
    // `VolumeMonitor` reports a disk that cannot be written.
    writeFile(this.#path, '').catch(() => undefined);
  }
}
