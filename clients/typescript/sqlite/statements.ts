/**
 * Refuses the statements that would end the adapter's transaction, or have an effect outside the replicated
 * state. It reads their text, because `better-sqlite3` has no authorizer.
 */
import { RefusedSql } from './errors.js';

/** These pragmas only describe the schema, or change the database within the transaction. */
const PRAGMAS = new Set([
  'application_id',
  'foreign_key_check',
  'foreign_key_list',
  'index_info',
  'index_list',
  'index_xinfo',
  'integrity_check',
  'quick_check',
  'table_info',
  'table_list',
  'table_xinfo',
  'user_version',
]);

const TRANSACTION = 'a handler cannot begin, commit or roll back; throw AppError, or use a savepoint';

const REFUSALS: readonly (readonly [RegExp, string])[] = [
  [/^(begin|commit|end)\b|^rollback\b(?!.*\bto\b)/s, TRANSACTION],
  [
    /^(attach|detach|vacuum)\b/,
    'attach, detach and vacuum are not replicated; keep all state in this database',
  ],
  [/^analyze\b/, 'analyze can change the order of rows on one node; choose an index with "indexed by"'],
  [
    /^create\s+(temp(orary)?\b|[a-z\s]+\stemp\s*\.)/,
    'a temporary table is lost at a restart; use an ordinary table',
  ],
  [/\bpaxosd(_migrations)?\b/, 'the names paxosd and paxosd_migrations are reserved; choose another'],
  [
    /\b(from|join)\s+(dbstat|sqlite_stmt|sqlite_dbpage)\b|\btotal_changes\s*\(/,
    'statistics of the file or the connection differ between nodes; query your own tables',
  ],
];

const PRAGMA = /(?:^pragma\s+(?:\w+\s*\.\s*)?|\b(?:from|join)\s+pragma_)(\w*)/g;

const COMMENT_OR_QUOTED = /--[^\n]*|\/\*.*?(?:\*\/|$)|'[^']*'|"[^"]*"|`[^`]*`|\[[^\]]*\]/gs;

/** Handlers prepare the same few statements for every request, so short ones are checked once. */
const MAX_REMEMBERED = 1000;
const MAX_REMEMBERED_LENGTH = 4096;
const permitted = new Set<string>();

/** Throws `RefusedSql` unless a handler may execute every statement of the script. */
export function checkSql(sql: string): void {
  if (permitted.has(sql)) return;
  let is_in_trigger = false;
  for (const part of sql.replace(COMMENT_OR_QUOTED, simplify).toLowerCase().split(';')) {
    const statement = part.trim().replace(/^explain\s+(query\s+plan\s+)?/, '');
    if (is_in_trigger && statement === 'end') is_in_trigger = false;
    else checkStatement(statement);
    if (/^create\s+trigger\b/.test(statement)) is_in_trigger = true;
  }
  if (permitted.size >= MAX_REMEMBERED) permitted.clear();
  if (sql.length <= MAX_REMEMBERED_LENGTH) permitted.add(sql);
}

/** Removes a comment or a string, and turns a quoted name into a word. */
function simplify(token: string): string {
  return /^["`[]/.test(token) ? ` ${token.slice(1, -1).replace(/\W/g, '_')} ` : ' ';
}

function checkStatement(statement: string): void {
  for (const [pattern, reason] of REFUSALS) {
    if (pattern.test(statement)) throw new RefusedSql(reason);
  }
  for (const [, name = ''] of statement.matchAll(PRAGMA)) {
    if (!PRAGMAS.has(name)) throw new RefusedSql(`pragma ${name} is not replicated; set it in \`open\``);
  }
}
