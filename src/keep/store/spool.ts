/**
 * Holds the chunks that wait for the commit of their transaction. They may not fit into memory, so they are in a file,
 * one per line.
 *
 * `chunks` yields exactly the appended chunks, or throws. Their checksums stay in memory for that purpose. Without
 * them, a damaged chunk would enter the store under a valid checksum, where no scrub could find it.
 */
import { appendFileSync, rmSync } from 'node:fs';
import { copyFile } from 'node:fs/promises';
import { crc32 } from 'node:zlib';
import { isDiskError } from '../../common/errors.js';
import { linesOf } from '../common/lines.js';
import { DamagedReplicaError } from './contents.js';

export class Spool {
  readonly path: string;
  #checksums: number[] = [];

  constructor(path: string) {
    this.path = path;
  }

  get is_empty(): boolean {
    return this.#checksums.length === 0;
  }

  append(chunk: string): void {
    appendFileSync(this.path, `${chunk}\n`, { mode: 0o600 });
    this.#checksums.push(crc32(chunk));
  }

  /** Also deletes the file of an earlier process. */
  clear(): void {
    rmSync(this.path, { force: true });
    this.#checksums = [];
  }

  /** The spool must not change until this resolves. */
  async copyTo(path: string): Promise<Spool> {
    const copy = new Spool(path);
    if (!this.is_empty) await copyFile(this.path, path);
    copy.#checksums = [...this.#checksums];
    return copy;
  }

  /** Throws a DamagedReplicaError unless the file has exactly the chunks that were appended. */
  *chunks(): Generator<string> {
    if (this.is_empty) return;
    let count = 0;
    try {
      for (const chunk of linesOf(this.path)) {
        if (crc32(chunk) !== this.#checksums[count]) throw this.#damaged('its checksum is wrong');
        count++;
        yield chunk;
      }
    } catch (error) {
      throw isDiskError(error) ? this.#damaged('it is unreadable') : error;
    }
    if (count < this.#checksums.length) throw this.#damaged('it is missing or truncated');
  }

  #damaged(reason: string): DamagedReplicaError {
    return new DamagedReplicaError(`the replica file ${this.path} is damaged: ${reason}`);
  }
}
