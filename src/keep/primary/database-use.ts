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
  /** The number of running commands. Any use before the program's first start counts as one. */
  #commands = 1;
  /** The databases that the program had committed to before these commands began. */
  #proven: readonly WalReader[] = [];

  constructor(readers: () => readonly WalReader[]) {
    this.#readers = readers;
  }

  isOpened(reader: WalReader): boolean {
    if (this.#commands === 0 && !this.#opened.has(reader) && hasWal(reader)) this.#opened.add(reader);
    return this.#opened.has(reader);
  }

  beginCommand(): void {
    if (this.#commands === 0)
      this.#proven = this.#readers().filter((reader) => this.isOpened(reader) && reader.is_writer_proven);
    this.#commands++;
  }

  /** Removes the evidence that a command has left. This waits for its commits, unless `mustKeep`. */
  async endCommand(mustKeep: (wal: string) => boolean): Promise<void> {
    const readers = this.#readers().filter((reader) => !this.#proven.includes(reader));
    for (const reader of readers) reader.expectNewWriter();
    for (const reader of readers)
      if (!this.#opened.has(reader) && hasWal(reader))
        await reader.removeWal(() => mustKeep(`${reader.path}-wal`));
    this.#commands--;
  }
}

function hasWal({ path }: WalReader): boolean {
  return existsSync(`${path}-wal`);
}
