/**
 * Records, in the data directory, that the program has accepted clients on this node. Until it has, a missing library
 * or a wrong permission may surface only at a failover, so the status suggests a switchover. The record is only
 * displayed: if it is lost, that suggestion returns.
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathExists } from '../../../common/file-io.js';
import { forStatus } from '../../common/for-status.js';

export class FirstRun {
  readonly #path: string;
  #has_served: boolean;

  constructor(data_dir: string) {
    this.#path = join(data_dir, 'program-served');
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
