import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { awaitTick } from '../../../src/keep/fs/file-system.js';
import { backUpDatabase } from '../../../src/keep/sqlite/online-backup.js';
import { needsPython } from '../../support/python.js';
import { useSqlite } from '../support.js';

const PROGRAM = `import os, sqlite3, sys
db = sqlite3.connect(sys.argv[1], uri=True, isolation_level=None)
db.executescript(sys.argv[2])
os._exit(0)`;

/** Runs `sql` and exits without closing the database, so that a WAL remains. */
function runUnlocked(path: string, sql: string): void {
  execFileSync('python3', [
    '-c',
    PROGRAM,
    `file:${path}?vfs=unix-none`,
    `pragma locking_mode=exclusive; ${sql}`,
  ]);
}

describe("keep, an online backup of a database whose program ignores SQLite's locks", () => {
  needsPython();
  const sqlite = useSqlite();
  const { openSync } = fs;
  const install = (open: unknown): void => {
    Object.assign(fs, { openSync: open });
    syncBuiltinESMExports();
  };
  afterEach(() => install(openSync));

  /** Runs `act` when the backup has its locks and is about to read. */
  function duringBackup(act: () => void): void {
    install((...args: Parameters<typeof openSync>) => {
      if (String(args[0]).endsWith('.paxosd-part')) {
        awaitTick();
        act();
      }
      return openSync(...args);
    });
  }

  for (const mode of ['wal', 'delete']) {
    it(`fails if the program writes the main file meanwhile (journal_mode=${mode})`, async () => {
      const [path, target] = [sqlite.path(), sqlite.path()];
      runUnlocked(path, `pragma journal_mode=${mode}; create table t (n)`);
      duringBackup(() => runUnlocked(path, 'insert into t values (1); pragma wal_checkpoint'));
      expect(String(await backUpDatabase(path, target).catch(String))).to.include('Stop the program');
      expect(fs.existsSync(target)).to.equal(false);
    });
  }
});
