import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { itWith } from '../../support/it-with.js';
import { useTempDirectory } from '../../support/temp-directory.js';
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

describe('docs, the database of docs/guides/applications.md', () => {
  const directory = useTempDirectory();

  itWith('python3')('stays intact when loading a snapshot is interrupted', () => {
    const program = codeBlocks(readText('docs/guides/applications.md'), 'python').find((text) =>
      text.includes('bank.db'),
    );
    writeFileSync(join(directory(), 'bank.py'), program ?? '');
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
