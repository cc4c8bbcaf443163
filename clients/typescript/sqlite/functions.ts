/** Replaces SQL's clock with the request's time, and refuses the other functions that differ between nodes. */
import { defineFunction, firstColumn, type SqliteConnection, type Statement } from './driver.js';
import { RefusedSql } from './errors.js';

const RANDOM = ['random', 'randomblob'];

const LOCAL = [
  'fts5_source_id',
  'load_extension',
  'sqlite_compileoption_get',
  'sqlite_compileoption_used',
  'sqlite_source_id',
  'sqlite_version',
];

/** Each keyword equals a date function without arguments. */
const KEYWORDS = { current_date: 'date', current_time: 'time', current_timestamp: 'datetime' };

/** The positions of the time values among the arguments of each date function. */
const TIME_ARGUMENTS: Readonly<Record<string, readonly [number, ...number[]]>> = {
  date: [0],
  time: [0],
  datetime: [0],
  julianday: [0],
  unixepoch: [0],
  strftime: [1],
  timediff: [0, 1],
};

const DATE_CALL = `\\b(${Object.keys(TIME_ARGUMENTS).join('|')})\\s*\\(`;
const STORED_DATE = new RegExp(
  `^create (unique )?index.*${DATE_CALL}|^create table.*\\bas\\s*\\(.*${DATE_CALL}`,
  'is',
);

/** Whether the definition may be that of an index or a generated column that calls a date function. */
export function storesDates(definition: string): boolean {
  return STORED_DATE.test(definition);
}

export class SqlFunctions {
  /** The time of the current request; 0 in a migration. */
  time_ms = 0;
  /** An index entry that was computed from the current time could not be found again, which is corruption. */
  has_stored_dates = false;
  /** Another connection, which still has the built-in functions. */
  readonly #builtins: SqliteConnection;
  readonly #statements = new Map<string, Statement>();

  constructor(db: SqliteConnection, builtins: SqliteConnection) {
    this.#builtins = builtins;
    const refuse = (name: string, remedy: string): void =>
      defineFunction(db, name, false, () => {
        throw new RefusedSql(`${name}() differs between nodes; ${remedy}`);
      });
    for (const name of RANDOM) refuse(name, 'use request.entry, or have the client send a random value');
    for (const name of LOCAL) refuse(name, 'call it in `open`');
    for (const [keyword, name] of Object.entries(KEYWORDS)) {
      defineFunction(db, keyword, false, () => this.#builtin(name, [this.#now()]));
    }
    for (const [name, positions] of Object.entries(TIME_ARGUMENTS)) {
      defineFunction(db, name, true, (...values) => this.#date(name, positions, values));
    }
  }

  #now(): string {
    if (this.time_ms > 0) return new Date(this.time_ms).toISOString();
    throw new RefusedSql('a migration has no current time; write a fixed date');
  }

  #date(name: string, positions: readonly [number, ...number[]], given: readonly unknown[]): unknown {
    const values = given.length === positions[0] ? [...given, 'now'] : [...given];
    for (const [i, word] of values.map(wordOf).entries()) {
      if (i > positions[0] && (word === 'localtime' || word === 'utc')) {
        throw new RefusedSql(`the modifier '${word}' depends on the node's time zone; add a fixed offset`);
      }
      if (!positions.includes(i) || !['now', 'subsec', 'subsecond'].includes(word)) continue;
      if (this.has_stored_dates) {
        throw new RefusedSql(
          "'now' is refused, because an index or a generated column uses a date function; use current_timestamp",
        );
      }
      values[i] = this.#now();
      if (word !== 'now' && name !== 'timediff') values.push('subsec');
    }
    return this.#builtin(name, values);
  }

  #builtin(name: string, values: readonly unknown[]): unknown {
    const sql = `select ${name}(${values.map(() => '?').join()})`;
    let statement = this.#statements.get(sql);
    if (statement === undefined) {
      statement = this.#builtins.prepare(sql) as Statement;
      statement.setReadBigInts?.(true);
      statement.safeIntegers?.(true);
      this.#statements.set(sql, statement);
    }
    return firstColumn(statement.get(...values));
  }

  close(): void {
    this.#builtins.close();
  }
}

/** SQLite reads a blob as text, and either up to the first NUL. */
function wordOf(value: unknown): string {
  const text = value instanceof Uint8Array ? Buffer.from(value).toString('latin1') : value;
  return typeof text === 'string' ? (text.split('\0', 1)[0] ?? '').toLowerCase() : '';
}
