import { existsSync } from 'node:fs';
import type { WalReader } from '../sqlite/wal-reader.js';

/**
 * Tracks which databases the program has opened in this epoch. SQLite creates the WAL at the first read, and
 * the locks of `WalReader` prevent its deletion, so its existence is the evidence. A pre-start command or
 * `paxosd exec` creates it too, but the program may use another path or SQLite library.
 */
export class DatabaseUse {
  readonly #readers: () => readonly WalReader[];
  readonly #opened = new Set<WalReader>();
  /** The number of running commands, and the databases that the program had committed to before they began. */
  #commands = 0;
  #proven: readonly WalReader[] = [];

  constructor(readers: () => readonly WalReader[]) {
    this.#readers = readers;
  }

  isOpened(reader: WalReader): boolean {
    if (this.#commands === 0 && this.mayBeOpened(reader)) this.#opened.add(reader);
    return this.#opened.has(reader);
  }

  /** Also true if it may be a running command that has opened the database. */
  mayBeOpened(reader: WalReader): boolean {
    return this.#opened.has(reader) || existsSync(`${reader.path}-wal`);
  }

  beginCommand(): void {
    if (this.#commands === 0)
      this.#proven = this.#readers().filter((reader) => this.isOpened(reader) && reader.is_writer_proven);
    this.#commands++;
  }

  /** Removes the evidence that a command has left. This waits for its commits, unless `isAborted`. */
  async endCommand(isAborted: () => boolean): Promise<void> {
    const readers = this.#readers().filter((reader) => !this.#proven.includes(reader));
    for (const reader of readers) reader.expectNewWriter();
    for (const reader of readers)
      if (!this.#opened.has(reader) && this.mayBeOpened(reader)) await reader.removeWal(isAborted);
    this.#commands--;
  }
}
