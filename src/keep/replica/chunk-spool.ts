import { rmSync, writeFileSync } from 'node:fs';
import { ChangesetCheck, type CheckedChangeset } from '../sqlite/changeset.js';
import type { FileChunk } from '../common/log-entries.js';
import { linesOf } from '../common/lines.js';

/**
 * The parts of a change that isn't whole yet, at a copy. They may be as large as the database, so they wait in a file, one in each line: its
 * content, and before it the number of its database, if that isn't the first.
 */
export class ChunkSpool {
  readonly #path: string;
  readonly #database: (number: number) => number;
  /** By number of the database, with all parts of the file; undefined: the file has to be read for that. */
  #checks: Map<number, ChangesetCheck> | undefined;
  /** Whether there may be a file. */
  #has_file = true;

  /** `database`: the open file of the one with this number. */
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

  /** The change that ends with this part, by number of the database. Throws a ChangeError if it doesn't fit one of them. */
  check(last: FileChunk): Map<number, CheckedChangeset> {
    const checks = this.#take(last);
    // The last part of a change that was refused may come again.
    this.#checks = undefined;
    const checked = new Map<number, CheckedChangeset>();
    for (const [number, check] of checks) checked.set(number, check.end(this.#bytesOf(number, last)));
    return checked;
  }

  /** The change is written, or will never be whole. */
  drop(): void {
    if (this.#has_file) rmSync(this.#path, { force: true });
    this.#has_file = false;
    this.#checks = new Map();
  }

  /** Other files take the places of this one, and of the databases. */
  forget(): void {
    this.#has_file = true;
    this.#checks = undefined;
  }

  #take({ file, content }: FileChunk): ReadonlyMap<number, ChangesetCheck> {
    let checks = this.#checks;
    if (checks === undefined) {
      checks = this.#checks = new Map<number, ChangesetCheck>();
      for (const part of this.#kept()) this.#take(part);
    }
    const check = checks.get(file) ?? new ChangesetCheck(this.#database(file));
    check.take(Buffer.from(content, 'base64url'));
    return checks.set(file, check);
  }

  *#bytesOf(number: number, last: FileChunk): Generator<Buffer> {
    for (const parts of [this.#kept(), [last]])
      for (const { file, content } of parts) if (file === number) yield Buffer.from(content, 'base64url');
  }

  *#kept(): Generator<FileChunk> {
    for (const line of linesOf(this.#path))
      yield line[1] === ' ' ? { file: Number(line[0]), content: line.slice(2) } : { file: 0, content: line };
  }
}
