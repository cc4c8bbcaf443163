/**
 * Decides which parts of a database are compared. It leaves out what two correct nodes may store differently:
 * statistics, and the shadow tables in which a virtual table keeps its index. Their layout depends on the
 * commit points and on the order of insertion.
 */
import { createHash } from 'node:crypto';
import type { DatabaseSync } from 'node:sqlite';
import { query, quote } from './sql.js';

/** A row of `sqlite_schema`. */
export interface SchemaObject {
  readonly type: string;
  readonly name: string;
  readonly tbl_name: string;
  readonly rootpage: number | null;
  /** Null for the index of a constraint. */
  readonly sql: string | null;
}

/** A table whose rows are compared. */
export interface Content {
  readonly name: string;
  /** The table that stores the rows. */
  readonly source: string;
  /** Whether the first column of `source` only holds the hidden rowid of `name`. */
  readonly has_rowid_column: boolean;
}

export interface Column {
  readonly name: string;
  readonly hidden: number;
}

/** Values of `hidden` in `PRAGMA table_xinfo`. */
export const ORDINARY_COLUMN = 0;
export const STORED_GENERATED_COLUMN = 3;

interface Module {
  /** The suffixes of its shadow tables. */
  readonly shadows: readonly string[];
  /** Where its rows can be read. Reading a full-text table itself would need its tokenizer. */
  readonly rows?: 'content' | 'itself';
}

const FTS3: Module = { shadows: ['content', 'docsize', 'segdir', 'segments', 'stat'], rows: 'content' };
const RTREE: Module = { shadows: ['node', 'parent', 'rowid'], rows: 'itself' };
const STATELESS: Module = { shadows: [] };

const MODULES: ReadonlyMap<string, Module> = new Map([
  ['fts3', FTS3],
  ['fts4', FTS3],
  ['fts5', { shadows: ['config', 'content', 'data', 'docsize', 'idx'], rows: 'content' }],
  ['rtree', RTREE],
  ['rtree_i32', RTREE],
  ['geopoly', RTREE],
  ['dbstat', STATELESS],
  ['fts3tokenize', STATELESS],
  ['fts4aux', STATELESS],
  ['fts5vocab', STATELESS],
]);

/** A comment, a quoted string or name, a word, or any other character but white space. */
const SQL_TOKEN =
  /--[^\n]*|\/\*.*?(?:\*\/|$)|(?:'[^']*')+|(?:"[^"]*")+|(?:`[^`]*`)+|\[[^\]]*\]|[\w$\u0080-\uffff]+|\S/gs;

/** Splits a statement into tokens, without its comments, its case and the quotes of its names. */
export function tokensOf(sql: string): string[] {
  return (sql.match(SQL_TOKEN) ?? [])
    .filter((token) => !token.startsWith('--') && !token.startsWith('/*'))
    .map((token) => {
      if (token.startsWith("'")) return token;
      return lowerAscii(/^["`[]/.test(token) ? token.slice(1, -1) : token);
    });
}

/** SQLite ignores the case of ASCII letters only. */
export function lowerAscii(name: string): string {
  return name.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
}

export function isVirtual({ type, rootpage }: SchemaObject): boolean {
  return type === 'table' && (rootpage ?? 0) === 0;
}

export function columnsOf(database: DatabaseSync, table: string): Column[] {
  return query<Column>(database, `pragma table_xinfo(${quote(table)})`);
}

export class Schema {
  readonly objects: readonly SchemaObject[];
  /** The objects that the application has defined. */
  readonly #defined: readonly SchemaObject[];

  constructor(database: DatabaseSync) {
    this.objects = query(database, 'select type, name, tbl_name, rootpage, sql from sqlite_schema');
    const owners = this.objects.filter(isVirtual).map((table) => ({
      prefix: `${lowerAscii(table.name)}_`,
      module: moduleOf(table),
    }));
    // SQLite requires this prefix of shadow tables, but only their module knows the suffixes.
    const isShadow = (name: string): boolean =>
      owners.some(
        ({ prefix, module }) =>
          name.startsWith(prefix) && (module?.shadows.includes(name.slice(prefix.length)) ?? true),
      );
    this.#defined = this.objects.filter(
      ({ name, tbl_name }) => !lowerAscii(name).startsWith('sqlite_') && !isShadow(lowerAscii(tbl_name)),
    );
  }

  /** A full-text table without content of its own is only an index, and is absent. */
  contents(): Content[] {
    return this.#defined.flatMap((object): Content[] => {
      const { type, name } = object;
      if (type !== 'table') return [];
      const rows = isVirtual(object) ? moduleOf(object)?.rows : 'itself';
      if (rows === 'itself') return [{ name, source: name, has_rowid_column: false }];
      const source = `${name}_content`;
      return rows === 'content' && this.has(source) ? [{ name, source, has_rowid_column: true }] : [];
    });
  }

  has(table: string): boolean {
    const wanted = lowerAscii(table);
    return this.objects.some(({ type, name }) => type === 'table' && lowerAscii(name) === wanted);
  }

  hash(token: string | undefined): string {
    const definitions = this.#defined
      .filter(({ sql }) => token === undefined || sql?.includes(token) !== true)
      .map((object) => JSON.stringify(definitionOf(object)));
    return createHash('sha256').update(definitions.sort().join('\n')).digest('hex');
  }
}

function moduleOf({ sql }: SchemaObject): Module | undefined {
  // SQLite stores the statement as CREATE VIRTUAL TABLE name USING module.
  return MODULES.get(lowerAscii(tokensOf(sql ?? '')[5] ?? '').replaceAll("'", ''));
}

/**
 * One node may have created a table that another has migrated with `ALTER TABLE`, which quotes names and
 * appends columns. The columns and constraints of a table are therefore sorted.
 */
function definitionOf(object: SchemaObject): string[] {
  const tokens = tokensOf(object.sql ?? '');
  if (object.type !== 'table' || isVirtual(object)) return tokens;
  const clauses: string[][] = [[]];
  let depth = 0;
  for (const token of tokens) {
    if (token === ')') depth -= 1;
    const is_separator = token === ',' ? depth === 1 : depth === 0 && (token === '(' || token === ')');
    if (is_separator) clauses.push([]);
    else clauses.at(-1)?.push(token);
    if (token === '(') depth += 1;
  }
  return clauses.map((clause) => clause.join(' ')).sort();
}
