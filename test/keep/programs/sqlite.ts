import { execFileSync } from 'node:child_process';

/** Runs Python statements with the connection `db` and the text `sql`, and returns their output. */
function withDatabase(path: string, sql: string, ...statements: readonly string[]): string {
  const opening = ['import hashlib, sqlite3, sys', 'db, sql = sqlite3.connect(sys.argv[1]), sys.argv[2]'];
  const code = [...opening, ...statements, 'db.close()'].join('\n');
  return execFileSync('python3', ['-c', code, path, sql], { encoding: 'utf8', maxBuffer: 1 << 30 });
}

/** The result of an SQL statement, with one line per row. */
export function query(path: string, sql: string): string {
  return withDatabase(path, sql, 'for row in db.execute(sql): print(*row)');
}

/** A checksum of a result that is too large for `query`. */
export function checksum(path: string, sql: string): string {
  return withDatabase(
    path,
    sql,
    'digest = hashlib.sha1()',
    'for row in db.execute(sql): digest.update(repr(row).encode())',
    'print(digest.hexdigest())',
  );
}

/** Executes and commits SQL statements. */
export function execute(path: string, sql: string): void {
  withDatabase(path, sql, 'db.executescript(sql)');
}

/** Repeats `insert`, which selects consecutive numbers `n` from the table `numbers`, until the database has `mb` MB. */
export function growDatabase(path: string, mb: number, insert: string): void {
  const numbers =
    'with recursive numbers (n) as (select :first union all select n + 1 from numbers limit 200)';
  const size = 'select page_count * page_size from pragma_page_count, pragma_page_size';
  withDatabase(
    path,
    `${numbers} ${insert}`,
    'db.execute("begin")',
    `while db.execute("${size}").fetchone()[0] < ${mb * 1e6}: db.execute(sql, {"first": db.total_changes + 1})`,
    'db.commit()',
  );
}
