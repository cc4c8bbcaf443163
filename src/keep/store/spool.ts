/**
 * Holds the records that wait for the commit of their transaction. They may not fit into memory, so they are
 * in a file, as one batch for each staged chunk. A batch is not compressed: every replica writes and reads it
 * while clients wait.
 *
 * A reader gets exactly the appended records, or an error. The checksums of the batches stay in memory for
 * that purpose. Without them, damaged data would enter the store under a valid checksum, where no scrub could
 * find it.
 */
import { appendFileSync, closeSync, openSync, rmSync } from 'node:fs';
import { copyFile } from 'node:fs/promises';
import { crc32 } from 'node:zlib';
import { hasCode, isDiskError } from '../../common/errors.js';
import { DamagedReplicaError } from './contents.js';
import { readExactly, TruncatedFileError } from './lazy-copy.js';
import { decodeBody, encodeBody, encodeRecords, type ChangeRecord } from './records.js';

interface Batch {
  readonly offset: number;
  readonly length: number;
  readonly crc: number;
  /** Whether it has records other than data. */
  readonly has_metadata: boolean;
}

export class Spool {
  readonly path: string;
  #batches: Batch[] = [];

  constructor(path: string) {
    this.path = path;
  }

  get is_empty(): boolean {
    return this.#batches.length === 0;
  }

  append(records: readonly ChangeRecord[]): void {
    if (records.length === 0) return;
    const body = encodeBody(records);
    const last = this.#batches.at(-1);
    appendFileSync(this.path, body, { mode: 0o600 });
    this.#batches.push({
      offset: last === undefined ? 0 : last.offset + last.length,
      length: body.length,
      crc: crc32(body),
      has_metadata: records.some(({ kind }) => kind !== 'data'),
    });
  }

  /** Also deletes the file of an earlier process. */
  clear(): void {
    rmSync(this.path, { force: true });
    this.#batches = [];
  }

  /** The spool must not change until this resolves. */
  async copyTo(path: string): Promise<Spool> {
    const copy = new Spool(path);
    if (!this.is_empty) await copyFile(this.path, path);
    copy.#batches = [...this.#batches];
    return copy;
  }

  /** Yields all records. The bytes of one are valid only until the next is requested. */
  *records(): Generator<ChangeRecord> {
    for (const records of this.#read(this.#batches)) yield* records;
  }

  /** Yields the records other than data, without reading the batches that have none. */
  *metadata(): Generator<ChangeRecord> {
    for (const records of this.#read(this.#batches.filter(({ has_metadata }) => has_metadata))) {
      yield* records.filter(({ kind }) => kind !== 'data');
    }
  }

  /**
   * Yields the records as a snapshot stores them. No chunk spans two batches, so loading and saving it
   * changes nothing.
   */
  *chunks(): Generator<string> {
    for (const records of this.#read(this.#batches)) yield* encodeRecords(records);
  }

  /** Throws a DamagedReplicaError unless the file has these batches as they were appended. */
  *#read(batches: readonly Batch[]): Generator<ChangeRecord[]> {
    if (batches.length === 0) return;
    const buffer = Buffer.allocUnsafe(batches.reduce((most, { length }) => Math.max(most, length), 0));
    let fd: number | undefined;
    try {
      fd = openSync(this.path, 'r');
      for (const { offset, length, crc } of batches) {
        const body = buffer.subarray(0, length);
        readExactly(fd, body, offset);
        if (crc32(body) !== crc) throw this.#damaged('its checksum is wrong');
        yield decodeBody(body);
      }
    } catch (error) {
      const is_incomplete = error instanceof TruncatedFileError || hasCode(error, 'ENOENT');
      if (is_incomplete) throw this.#damaged('it is missing or truncated');
      throw isDiskError(error) ? this.#damaged('it is unreadable') : error;
    } finally {
      if (fd !== undefined) closeSync(fd);
    }
  }

  #damaged(reason: string): DamagedReplicaError {
    return new DamagedReplicaError(`the replica file ${this.path} is damaged: ${reason}`);
  }
}
