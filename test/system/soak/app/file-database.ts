/** The database of the soak test's application: one JSON file, which each commit replaces atomically. */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import writeFileAtomic from 'write-file-atomic';
import type { AppDatabase } from '../../../../clients/typescript/index.js';

export class FileDatabase<State> implements AppDatabase {
  /** The contents as the open transaction sees them. */
  state: State;
  #token = '';

  constructor(
    private readonly path: string,
    empty: State,
  ) {
    this.state = empty;
    if (!existsSync(path)) return;
    const stored = JSON.parse(readFileSync(path, 'utf8')) as { token: string; state: State };
    this.state = stored.state;
    this.#token = stored.token;
  }

  token(): string {
    return this.#token;
  }

  store(token: string): void {
    this.#token = token;
  }

  commit(): void {
    writeFileAtomic.sync(this.path, JSON.stringify({ token: this.#token, state: this.state }));
  }

  get digest(): string {
    return createHash('sha256').update(JSON.stringify(this.state)).digest('hex');
  }
}
