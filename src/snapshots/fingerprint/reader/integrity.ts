/**
 * Finds damage with SQLite's integrity check, and ignores the complaints that a healthy database can cause.
 *
 * The application's SQLite is not ours. It may have other functions, tokenizers and collations, even under
 * the built-in names, and so compute other index keys. An index is therefore compared with its table only if
 * it holds plain column values in binary order. Violated constraints are the application's own data.
 */
import type { DatabaseSync } from 'node:sqlite';
import { columnsOf, isVirtual, ORDINARY_COLUMN, type Schema } from './schema.js';
import { ifSupported, query, quote } from './sql.js';

/** SQLite reports its findings only as text. This line precedes those about pages and b-trees. */
const STRUCTURE_HEADING = '*** in database main ***\n';

/** Deleting a table with `writable_schema` leaks its pages, which harms nothing. */
const LEAKED_PAGE = /^Page \d+:? (is )?never used$/;

const INDEX_MISMATCH = /^(row \d+ missing from index|wrong # of entries in index) /;

/** The `cid` of an expression in `PRAGMA index_xinfo`. */
const EXPRESSION = -2;

/** Returns the first sign of damage. Throws `SQLITE_CORRUPT` if SQLite cannot continue its check. */
export function findDamage(database: DatabaseSync, schema: Schema): string | undefined {
  const tables = schema.objects.filter((object) => object.type === 'table' && !isVirtual(object));
  const plain = new Set(tables.filter(({ name }) => ifSupported(() => isPlain(database, name))));
  // A check of the whole file also finds a page that two tables share, but runs the code of virtual tables.
  if (plain.size === tables.length && !schema.objects.some(isVirtual)) {
    const findings = check(database, 'integrity_check');
    if (findings !== undefined) return damageIn(findings, true);
  }
  // This includes the free list.
  let damage = checkTable(database, schema, 'sqlite_schema', false);
  for (const table of tables) damage ??= checkTable(database, schema, table.name, plain.has(table));
  return damage;
}

function isPlain(database: DatabaseSync, table: string): boolean {
  if (columnsOf(database, table).some(({ hidden }) => hidden !== ORDINARY_COLUMN)) return false;
  const indexes = query<{ name: string; partial: number }>(database, `pragma index_list(${quote(table)})`);
  return indexes.every(({ name, partial }) => {
    const keys = query<{ cid: number; coll: string }>(database, `pragma index_xinfo(${quote(name)})`);
    return partial === 0 && keys.every(({ cid, coll }) => cid !== EXPRESSION && /^binary$/i.test(coll));
  });
}

function checkTable(
  database: DatabaseSync,
  schema: Schema,
  table: string,
  is_plain: boolean,
): string | undefined {
  const findings = check(database, `${is_plain ? 'integrity_check' : 'quick_check'}(${quote(table)})`);
  if (findings !== undefined) return damageIn(findings, is_plain);
  // `dbstat` decodes the pages without the collation or function that the check lacks.
  const sql = "select pageno from dbstat where name = ? and pagetype = 'corrupted' limit 1";
  for (const { name } of schema.objects.filter(({ tbl_name }) => tbl_name === table)) {
    const page = ifSupported(() => query<{ pageno: number }>(database, sql, name))?.[0];
    if (page !== undefined) return `page ${page.pageno} of ${name} is invalid`;
  }
  return undefined;
}

function check(database: DatabaseSync, pragma: string): string[] | undefined {
  return ifSupported(() => {
    const findings: string[] = [];
    for (const row of database.prepare(`pragma ${pragma}`).iterate()) {
      findings.push(String(Object.values(row)[0]));
      // The next step would probably fail at the same page, with a message that does not name it.
      if (damageIn(findings.slice(-1), false) !== undefined) break;
    }
    return findings;
  });
}

function damageIn(findings: readonly string[], trusts_indexes: boolean): string | undefined {
  for (const finding of findings) {
    if (finding.startsWith(STRUCTURE_HEADING)) {
      const lines = finding.slice(STRUCTURE_HEADING.length).split('\n');
      const damage = lines.find((line) => !LEAKED_PAGE.test(line));
      if (damage !== undefined) return damage;
    } else if (trusts_indexes && INDEX_MISMATCH.test(finding)) {
      return finding;
    }
  }
  return undefined;
}
