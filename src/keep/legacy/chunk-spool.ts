/**
 * Stores the chunks of an incomplete changeset (changeset.ts) on a replica. They can be as large as the
 * database, so they are spooled to a file, one per line. The content is prefixed with the database index
 * unless that is 0.
 *
 * The checks in memory are only a cache of that file, and are rebuilt from it after a snapshot was loaded or
 * a changeset was rejected. Nothing here writes to a database.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { ChangesetCheck, type CheckedChangeset } from './changeset.js';
import type { FileChunk } from '../common/log-entries.js';
import { linesOf } from '../common/lines.js';

export class ChunkSpool {
  readonly #path: string;
  readonly #database: (number: number) => number;
  /** The checks of all spooled chunks, by database index; undefined if they must be rebuilt from the file. */
  #checks: Map<number, ChangesetCheck> | undefined;
  /** Whether the spool file may exist. */
  #has_file = true;

  /** `database` maps a database index to its file descriptor. */
  constructor(path: string, database: (number: number) => number) {
    this.#path = path;
    this.#database = database;
  }

  keep(part: FileChunk): void {
    const { file, content } = part;
    this.#take(part);
    this.#has_file = true;
    writeFileSync(this.#path, file === 0 ? `${content}\n` : `${file} ${content}\n`, {
      flag: 'a',
      mode: 0o600,
    });
  }

  /**
   * Returns the changeset that ends with `last`, by database index. Throws a ChangesetError if it does not
   * match one of the databases.
   */
  check(last: FileChunk): Map<number, CheckedChangeset> {
    const checks = this.#take(last);
    // The last chunk of a rejected changeset may be submitted again.
    this.#checks = undefined;
    const checked = new Map<number, CheckedChangeset>();
    for (const [number, check] of checks) checked.set(number, check.end(this.#bytesOf(number, last)));
    return checked;
  }

  /** Discards the spool after the changeset was written or abandoned. */
  drop(): void {
    if (this.#has_file) rmSync(this.#path, { force: true });
    this.#has_file = false;
    this.#checks = new Map();
  }

  /** Drops cached state because the spool file and the databases are being replaced. */
  forget(): void {
    this.#has_file = true;
    this.#checks = undefined;
  }

  #take({ file, content }: FileChunk): ReadonlyMap<number, ChangesetCheck> {
    let checks = this.#checks;
    if (checks === undefined) {
      checks = new Map<number, ChangesetCheck>();
      this.#checks = checks;
      for (const part of this.#kept()) this.#take(part);
    }
    const check = checks.get(file) ?? new ChangesetCheck(this.#database(file));
    check.take(Buffer.from(content, 'base64url'));
    return checks.set(file, check);
  }

  *#bytesOf(number: number, last: FileChunk): Generator<Buffer> {
    for (const parts of [this.#kept(), [last]]) {
      for (const { file, content } of parts) if (file === number) yield Buffer.from(content, 'base64url');
    }
  }

  *#kept(): Generator<FileChunk> {
    for (const line of linesOf(this.#path)) {
      yield line[1] === ' ' ? { file: Number(line[0]), content: line.slice(2) } : { file: 0, content: line };
    }
  }
}
