import { execFile } from 'node:child_process';
import { open } from 'node:fs/promises';
import { hasCode } from '../common/errors.js';
import { readFully } from '../common/file-io.js';
import { IS_SELF_CONTAINED } from '../common/utilities.js';

const HEADER = 'SQLite format 3\0';
const PRAGMA = 'PRAGMA integrity_check(1)';
const PYTHON = `import sqlite3, sys
try: print(sqlite3.connect(sys.argv[1]).execute("${PRAGMA}").fetchone()[0])
except sqlite3.DatabaseError as error: print(error)`;
const NODE = `try {
  const database = new (require('node:sqlite').DatabaseSync)(process.argv[1]);
  console.log(database.prepare('${PRAGMA}').get().integrity_check);
  database.close();
} catch (error) {
  console.log(error.message);
}`;

/**
 * The commands that can check a database, in order of preference. Only the bundled runtime is known to
 * include SQLite.
 */
function checkers(path: string): [string, ...string[]][] {
  if (IS_SELF_CONTAINED) return [[process.execPath, '--eval', NODE, path]];
  return [
    ['python3', '-I', '-c', PYTHON, path],
    ['sqlite3', '-batch', '-init', '/dev/null', path, PRAGMA],
  ];
}

export async function isSqliteFile(path: string): Promise<boolean> {
  const file = await open(path);
  const buffer = Buffer.alloc(HEADER.length);
  const length = await readFully(file.fd, buffer, 0).finally(() => file.close());
  return buffer.toString('latin1', 0, length) === HEADER;
}

/**
 * Returns `ok` or SQLite's first complaint. Undefined means that the check is impossible: the file is
 * encrypted, it needs an extension, or neither python3 nor sqlite3 is installed. `path` must be absolute.
 */
export async function integrityCheck(path: string): Promise<string | undefined> {
  if (!(await isSqliteFile(path))) return undefined;
  for (const [program, ...words] of checkers(path)) {
    const result = await new Promise<string>((resolve, reject) => {
      execFile(program, words, (error, stdout, stderr) => {
        // A program that was killed, or could not start for lack of resources, is not a missing one.
        const has_exited = error === null || typeof error.code === 'number';
        if (has_exited || hasCode(error, 'ENOENT') || hasCode(error, 'EACCES')) {
          resolve(stdout || (/malformed/.test(stderr) ? stderr : ''));
        } else {
          reject(new Error(`cannot check ${path}: ${program} failed with ${error.signal ?? error.code}`));
        }
      });
    });
    if (/^(no such|unknown function)/.test(result)) return undefined;
    if (result !== '') return result.trim();
  }
  return undefined;
}
