import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { TEST_TIMEOUT_MS } from '../../support/cluster-hooks.js';
import { itWith } from '../../support/it-with.js';
import { substitute } from '../../support/patterns.js';
import { PROJECT } from '../../support/project.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { useRuns, type AppRun } from '../examples/app-run.js';
import { codeBlocks, readText } from './markdown.js';

/** A mock SDK that lets the test call the program's functions. */
const MOCK_SDK = `
import os, signal, sqlite3, sys

class Interrupted(sqlite3.Connection):
    """The process is killed when half of a database is copied."""
    def backup(self, target, **_):
        def on_progress(_, remaining, total):
            if remaining < total / 2:
                os.kill(os.getpid(), signal.SIGKILL)
        super().backup(target, pages=1, progress=on_progress)

class Request:
    time_ms = 1
    def later(value, at_ms): pass

AppError = Exception
Database = dict

def run_app(handle, later, save, load, database):
    def deposit(value):
        response = handle(value, Request)
        database["commit"]()
        return response
    mode = sys.argv[1]
    if mode == "fill":
        for first in "abcdefghijklmnop":
            for second in "abcdefghijklmnop":
                deposit(first + second * 90 + " 1")
        print(deposit("ann 1"))
        save("state")
        print(deposit("ann 5"))
    if mode == "interrupted":
        connect = sqlite3.connect
        sqlite3.connect = lambda path: connect(path, factory=Interrupted)
    if mode in ("load", "interrupted"):
        load("state")
    if mode == "balance":
        print(deposit("ann 0"))
`;

describe('docs, the database of docs/reference/applications.md', () => {
  const directory = useTempDirectory();

  itWith('python3')('stays intact when loading a snapshot is interrupted', () => {
    writeFileSync(join(directory(), 'bank.py'), listing('python', 'database=Database('));
    writeFileSync(join(directory(), 'paxosd_client.py'), MOCK_SDK);
    const run = (mode: string): string => {
      const { stdout, stderr, signal } = spawnSync('python3', ['-B', 'bank.py', mode], {
        cwd: directory(),
        encoding: 'utf8',
      });
      return signal ?? stdout.trim() + stderr;
    };
    expect(run('fill')).to.equal('ann has 1\nann has 6');
    expect(run('interrupted')).to.equal('SIGKILL');
    expect(run('balance')).to.equal('ann has 6');
    expect(run('load')).to.equal('');
    expect(run('balance')).to.equal('ann has 1');
  });
});

function listing(language: string, marker: string): string {
  const blocks = codeBlocks(readText('docs/reference/applications.md'), language);
  const found = blocks.find((text) => text.includes(marker));
  if (found === undefined) throw new Error(`the reference has no listing with ${marker}`);
  return found;
}

/** A database in Node.js whose writes add a row, with a `save` that writes in the background. */
const NODE_BANK = `
import { backup, DatabaseSync } from 'node:sqlite';

async function save(path) {
  const view = new DatabaseSync('bank.db');
  view.exec('begin; select * from paxosd');

  async function write() {
    await backup(view, path).finally(() => view.close());
    using file = new DatabaseSync(path);
    file.exec('pragma journal_mode = delete');
  }

  return { written: write() };
}

import { runApp } from '${PROJECT}dist/clients/typescript/app.js';
const db = new DatabaseSync('bank.db');
db.exec(\`pragma journal_mode = wal; create table paxosd (id integer primary key, token text);
  create table balances (name text, amount integer)\`);
const database = {
  token: () => db.prepare('select token from paxosd').get()?.token ?? '',
  store(token) {
    if (!db.isTransaction) db.exec('begin');
    db.prepare('replace into paxosd values (1, ?)').run(token);
  },
  commit: () => db.exec('commit'),
};
const handle = (name) => \`\${db.prepare('insert into balances values (?, 1)').run(name).changes}\`;
// This write is committed after the state was captured, and before the backup begins.
async function saveAndWrite(path) {
  const result = await save(path);
  handle('later');
  return result;
}
runApp(handle, { database, state: { save: saveAndWrite, load() {} } });
`;

describe('docs, the variants of that database', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const directory = useTempDirectory();
  const startApp = useRuns();
  const bank = listing('python', 'database=Database(');

  function start(interpreter: string, file: string, source: string): Promise<AppRun> {
    writeFileSync(join(directory(), file), source);
    return startApp('env', '-C', directory(), `PYTHONPATH=${PROJECT}clients/python`, interpreter, file);
  }

  function rowsOf(file: string): unknown[] {
    using db = new DatabaseSync(join(directory(), file));
    return db.prepare('select * from balances').all().map(Object.values);
  }

  itWith('python3')(
    'is committed with autocommit=True, in which Connection.commit does nothing',
    async () => {
      const source = substitute(
        bank,
        ['connect("bank.db")', 'connect("bank.db", autocommit=True)'],
        ['def store(token):', 'def store(token):\n    if not db.in_transaction: db.execute("begin")'],
      );
      const app = await start('python3', 'bank.py', source);
      await app.handle('ann 5');
      await app.commit('a');
      expect(rowsOf('bank.db')).to.eql([['ann', 5]]);
    },
  );

  itWith('python3')('gets its initial rows once, and is still new with them', async () => {
    const source = substitute(bank, [/^run_app/m, `${listing('python', 'store("new")')}\nrun_app`]);
    await (await start('python3', 'bank.py', source)).end();
    const app = await start('python3', 'bank.py', source);
    expect(app.resume).to.equal('new');
    expect(await app.handle('house 1')).to.equal('house has 101');
    await app.pass(366 * 86_400_000);
    await app.commit('a');
    await app.end();
    expect((await start('python3', 'bank.py', source)).resume).to.equal('a');
    expect(rowsOf('bank.db')).to.eql([]);
  });

  it('is saved in the background by Node.js, without later changes', async () => {
    const app = await start('node', 'bank.mjs', NODE_BANK);
    await app.handle('ann');
    expect(await app.save(join(directory(), 'saved'))).to.equal('');
    expect(rowsOf('saved')).to.eql([['ann', 1]]);
    expect(rowsOf('bank.db')).to.have.length(2);
  });
});
