import { spawn } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Listing } from './listing.js';
import { pythonCommand } from './python.js';

/** The digest of a database without rows, and of one that does not exist. */
export const EMPTY_DIGEST = '0 rows with checksum 0';

const SUFFIXES = ['', '-wal', '-journal'];

/** Opens copies of databases with SQLite, which recovers them as it would after a failover. */
export class DatabaseChecker {
  readonly #copy: string;
  readonly #child = spawn(...pythonCommand('database_digest.py'));
  readonly #lines = createInterface(this.#child.stdout)[Symbol.asyncIterator]();
  readonly #last = new Map<
    string,
    { readonly files: readonly (Buffer | undefined)[]; readonly digest: string }
  >();

  constructor(scratch: string) {
    this.#copy = join(scratch, 'copy.db');
    this.#child.stderr.pipe(process.stderr);
  }

  /** Returns the digest of the rows, or the defect of the database. */
  async digest(listing: Listing, path: string): Promise<string> {
    const files = SUFFIXES.map((suffix) => listing.get(path + suffix)?.bytes);
    const last = this.#last.get(path);
    if (last?.files.every((bytes, i) => (bytes && files[i] ? bytes.equals(files[i]) : bytes === files[i]))) {
      return last.digest;
    }
    for (const suffix of [...SUFFIXES, '-shm']) rmSync(this.#copy + suffix, { force: true });
    for (const [i, bytes] of files.entries()) {
      if (bytes !== undefined) writeFileSync(this.#copy + SUFFIXES[i]!, bytes);
    }
    this.#child.stdin.write(`${this.#copy}\n`);
    const line = await this.#lines.next();
    if (line.done === true) throw new Error('the database checker has exited');
    this.#last.set(path, { files, digest: line.value });
    return line.value;
  }

  close(): void {
    this.#child.kill('SIGKILL');
  }
}
