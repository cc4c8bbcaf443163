import { execFile } from 'node:child_process';
import { open } from 'node:fs/promises';

const HEADER = 'SQLite format 3\0';
const PRAGMA = 'PRAGMA integrity_check(1)';
const PYTHON = `import sqlite3, sys
try: print(sqlite3.connect(sys.argv[1]).execute("${PRAGMA}").fetchone()[0])
except sqlite3.DatabaseError as error: print(error)`;

export async function isSqliteFile(path: string): Promise<boolean> {
  const file = await open(path);
  const { buffer } = await file
    .read(Buffer.alloc(HEADER.length), 0, HEADER.length, 0)
    .finally(() => file.close());
  return buffer.toString('latin1') === HEADER;
}

/**
 * Returns `ok` or SQLite's first complaint. Undefined means that the check is impossible: the file is
 * encrypted, it needs an extension, or neither python3 nor sqlite3 is installed. `path` must be absolute.
 */
export async function integrityCheck(path: string): Promise<string | undefined> {
  if (!(await isSqliteFile(path))) return undefined;
  for (const [program, ...words] of [
    ['python3', '-I', '-c', PYTHON, path],
    ['sqlite3', '-batch', '-init', '/dev/null', path, PRAGMA],
  ] as const) {
    const result = await new Promise<string>((resolve) => {
      execFile(program, words, (_error, stdout, stderr) =>
        resolve(stdout || (/malformed/.test(stderr) ? stderr : '')),
      );
    });
    if (/^(no such|unknown function)/.test(result)) return undefined;
    if (result !== '') return result.trim();
  }
  return undefined;
}
