/**
 * Feeds the rows of a table to a `RowSet`, except those that contain the token.
 *
 * SQLite passes each row to a function in the WHERE clause, so few result rows are built. Values are never
 * formatted in SQL, because the text of a real number depends on the version of SQLite. The runtime replaces
 * invalid UTF-8 with U+FFFD, so a row with that character is passed again, cell by cell and as bytes.
 */
import type { DatabaseSync, SQLOutputValue } from 'node:sqlite';
import { RowSet } from './row-set.js';
import { query, quote } from './sql.js';

/** The lowest `SQLITE_MAX_FUNCTION_ARG` of any version. */
const MAX_ARGUMENTS = 127;

const REPLACEMENT_CHARACTER = '\ufffd';

/** The results of the functions, besides null, which is the cheapest. */
const PAUSE = 1;
const PASS_AGAIN = 2;

/**
 * The runtime retains the arguments of all calls until SQLite returns from a step. After this much, a row is
 * selected, which ends the step.
 */
const MAX_RETAINED_BYTES = 128 * 1024;
const CELL_OVERHEAD_BYTES = 32;

export class TableScanner {
  readonly #database: DatabaseSync;
  readonly #token: string | undefined;
  /** The token as it would appear in a blob, or in text that was cast to one. */
  readonly #token_encodings: readonly Buffer[];
  /** Undefined if the database stores text in UTF-8. */
  readonly #utf16: InstanceType<typeof TextDecoder> | undefined;
  /** Whether the runtime passes a string beyond its first NUL character. */
  readonly #passes_nul: boolean;
  #rows = new RowSet(0);
  #retained_bytes = 0;
  #row_has_token = false;
  #table_has_token = false;

  constructor(database: DatabaseSync, token: string | undefined) {
    this.#database = database;
    this.#token = token;
    const encoding = query<{ encoding: string }>(database, 'pragma encoding')[0]?.encoding ?? 'UTF-8';
    this.#utf16 = encoding === 'UTF-8' ? undefined : new TextDecoder(encoding, { ignoreBOM: true });
    this.#token_encodings = token === undefined ? [] : encodingsOf(token, encoding);
    const options = { varargs: true, useBigIntArguments: true, directOnly: true };
    database.function('paxosd_row', options, (...cells) => this.#addRow(cells));
    database.function('paxosd_cell', options, (is_text, cell) => this.#addCell(cell, is_text === 1n));
    database.function('paxosd_end', options, () => this.#endRow());
    database.function('paxosd_passes_nul', options, (text) => (text === 'a\0b' ? 1 : 0));
    this.#passes_nul = query(database, 'select 1 where paxosd_passes_nul(char(97, 0, 98))').length === 1;
  }

  /** `filter` is an SQL condition that selects the rows. */
  scan(table: string, columns: readonly string[], filter = '1'): { rows: RowSet; has_token: boolean } {
    this.#rows = new RowSet(columns.length);
    this.#row_has_token = false;
    this.#table_has_token = false;
    const names = columns.map(quote);
    // CASE evaluates its conditions in order, and each of these is false.
    const cells = names.map((name) => {
      const is_text = `typeof(${name}) = 'text'`;
      return `when paxosd_cell(${is_text}, iif(${is_text}, cast(${name} as blob), ${name})) then 0`;
    });
    const by_cell = `case ${cells.join(' ')} else paxosd_end() end`;
    const by_row = `case paxosd_row(${names.join(', ')}) when ${PASS_AGAIN} then ${by_cell} when ${PAUSE} then 1 end`;
    const condition = this.#passes_nul && names.length <= MAX_ARGUMENTS ? by_row : by_cell;
    const sql = `select 1 from ${quote(table)} not indexed where case when ${filter} then ${condition} end`;
    const pauses = this.#database.prepare(sql).iterate();
    while (pauses.next().done !== true) this.#retained_bytes = 0;
    return { rows: this.#rows, has_token: this.#table_has_token };
  }

  #addRow(cells: readonly SQLOutputValue[]): typeof PASS_AGAIN | typeof PAUSE | null {
    for (const cell of cells) {
      if (typeof cell === 'string' && cell.includes(REPLACEMENT_CHARACTER)) {
        this.#rows.discardRow();
        return PASS_AGAIN;
      }
      this.#addCell(cell, false);
    }
    return this.#endRow();
  }

  #addCell(cell: SQLOutputValue, is_text: boolean): null {
    this.#retained_bytes += CELL_OVERHEAD_BYTES;
    if (typeof cell === 'string') this.#addText(cell);
    else if (typeof cell === 'bigint') this.#rows.addInteger(cell);
    else if (typeof cell === 'number') this.#rows.addReal(cell);
    else if (cell === null) this.#rows.addNull();
    else if (is_text && this.#utf16 !== undefined) this.#addText(this.#utf16.decode(cell));
    else this.#addBytes(cell, is_text);
    return null;
  }

  #addText(text: string): void {
    this.#retained_bytes += text.length;
    if (this.#token !== undefined && text.includes(this.#token)) this.#row_has_token = true;
    this.#rows.addText(text);
  }

  #addBytes(bytes: Uint8Array, is_text: boolean): void {
    this.#retained_bytes += bytes.length;
    for (const token of this.#token_encodings) {
      if (bytes.length < token.length) continue;
      if (Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).includes(token)) {
        this.#row_has_token = true;
      }
    }
    this.#rows.addBytes(bytes, is_text);
  }

  #endRow(): typeof PAUSE | null {
    if (this.#row_has_token) {
      this.#rows.discardRow();
      this.#row_has_token = false;
      this.#table_has_token = true;
    } else {
      this.#rows.endRow();
    }
    return this.#retained_bytes > MAX_RETAINED_BYTES ? PAUSE : null;
  }
}

function encodingsOf(token: string, encoding: string): Buffer[] {
  if (encoding === 'UTF-8') return [Buffer.from(token)];
  const utf16 = Buffer.from(token, 'utf16le');
  return [Buffer.from(token), encoding === 'UTF-16be' ? utf16.swap16() : utf16];
}
