/** Compares the schema of an adopted database with the one that the first migration creates. */
import type { GuardedConnection } from './connection.js';
import type { SqliteConnection } from './driver.js';

/** The definition of each object, by its type and name, as in `table words`. */
export type Schema = ReadonlyMap<string, string>;

/** Omits the tables of the token, of SQLite itself, and of the modules of virtual tables. */
const OBJECTS = `select json_array(type || ' ' || lower(name), sql) from sqlite_schema
  where name not glob 'sqlite_*' and lower(tbl_name) not in ('paxosd', 'paxosd_token')
  and tbl_name not in (select name from pragma_table_list where type = 'shadow') order by rowid`;

const TOKEN =
  /--[^\n]*|\/\*.*?(?:\*\/|$)|(?:'[^']*')+|(?:"[^"]*")+|(?:`[^`]*`)+|\[[^\]]*\]|[\p{L}\p{N}_$]+|\S/gsu;

export function schemaOf(connection: GuardedConnection<SqliteConnection>): Schema {
  return new Map(connection.values(OBJECTS).map((row) => JSON.parse(row) as [string, string]));
}

/** Describes each difference, other than in white space, comments, case and the quoting of names. */
export function differences(existing: Schema, created: Schema): string[] {
  return [...new Set([...existing.keys(), ...created.keys()])].flatMap((name) => {
    const found = existing.get(name);
    const expected = created.get(name);
    if (found === undefined) return `the database lacks the ${name}`;
    if (expected === undefined) {
      return `migration 1 does not create the ${name}, which is <${oneLine(found)}>`;
    }
    if (normalize(found) === normalize(expected)) return [];
    return `the ${name} is <${oneLine(found)}> in the database, but <${oneLine(expected)}> in migration 1`;
  });
}

function normalize(sql: string): string {
  const tokens = (sql.match(TOKEN) ?? []).filter((token) => !/^(--|\/\*)/.test(token));
  return JSON.stringify(tokens.map(normalizeToken));
}

function normalizeToken(token: string): string {
  if (token.startsWith("'")) return token;
  return (/^["`[]/.test(token) ? token.slice(1, -1) : token).toLowerCase();
}

function oneLine(sql: string): string {
  return sql.replace(/\s*\n\s*/g, ' ');
}
