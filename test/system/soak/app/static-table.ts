/**
 * A part of the application's state that no request reads or changes, in a file beside its database. An operator's
 * edit of it affects no response, so only an audit can find it.
 */
import { existsSync, readFileSync } from 'node:fs';
import writeFileAtomic from 'write-file-atomic';

export const INITIAL_ROWS: readonly number[] = Array.from({ length: 100 }, (_, row) => row);

export class StaticTable {
  readonly #path: string;

  constructor(database_path: string) {
    this.#path = `${database_path}.table`;
  }

  read(): readonly number[] {
    return existsSync(this.#path) ? (JSON.parse(readFileSync(this.#path, 'utf8')) as number[]) : INITIAL_ROWS;
  }

  write(rows: readonly number[]): void {
    writeFileAtomic.sync(this.#path, JSON.stringify(rows));
  }

  get is_unchanged(): boolean {
    return this.read().every((value, row) => value === INITIAL_ROWS[row]);
  }
}
