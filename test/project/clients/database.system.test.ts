import { execFileSync } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { useTempDirectory } from '../../support/temp-directory.js';
import { FakeNode, type FakeConnection } from './fake-node.js';
import { describeInlineApps } from './inline-apps.js';
import type { RunningProgram } from './programs.js';

/**
 * Each database has only a token. A handler responds with the stored and the committed one, and commits or
 * rolls back for the values `commit` and `rollback`. A save writes `saved` in the background.
 */
const SOURCES = {
  typescript: `
import { writeFile } from 'node:fs/promises';
let stored = '', committed = '';
function handle(value) {
  if (value === 'commit') committed = stored;
  if (value === 'rollback') stored = committed;
  return stored + '/' + committed;
}
const state = { save: async (path) => ({ written: writeFile(path, 'saved') }), load() {} };
const database = { token: () => stored, store: (token) => (stored = token), commit: async () => (committed = stored) };
runApp(handle, { read: handle, state, database });`,
  python: `
from pathlib import Path
from paxosd_client import Database
db = {"stored": "", "committed": ""}
def handle(value, request):
    if value == "commit": db["committed"] = db["stored"]
    if value == "rollback": db["stored"] = db["committed"]
    return "%(stored)s/%(committed)s" % db
database = Database(
    token=lambda: db["stored"], store=lambda token: db.update(stored=token), commit=lambda: db.update(committed=db["stored"]))
run_app(handle, read=handle, save=lambda path: lambda: Path(path).write_text("saved"), load=print, database=database)`,
  go: `package main

import (
	"os"
	"paxosd"
)

type database struct{ stored, committed string }

func (d *database) Token() (string, error)   { return d.stored, nil }
func (d *database) Store(token string) error { d.stored = token; return nil }
func (d *database) Commit() error            { d.committed = d.stored; return nil }

func main() {
	db := &database{}
	handle := func(value string, _ paxosd.AppRequest) (string, error) {
		if value == "commit" {
			db.Commit()
		}
		if value == "rollback" {
			db.stored = db.committed
		}
		return db.stored + "/" + db.committed, nil
	}
	save := func(path string) error {
		return paxosd.InBackground(func() error { return os.WriteFile(path, []byte("saved"), 0o600) })
	}
	// A literal without field names, as a program for an earlier release may have.
	paxosd.RunWithDatabase(paxosd.App{handle, handle, save, func(string) error { return nil }, 0, ""}, db)
}`,
  rust: `
use std::{cell::RefCell, fs, io};
use paxosd::{App, AppError, AppRequest, Database, run_app};

#[derive(Default)]
struct Tokens { stored: RefCell<String>, committed: String }

impl Database for Tokens {
    fn token(&mut self) -> io::Result<String> { Ok(self.stored.borrow().clone()) }
    fn store(&mut self, token: &str) -> io::Result<()> { self.stored.replace(token.into()); Ok(()) }
    fn commit(&mut self) -> io::Result<()> { self.committed = self.token()?; Ok(()) }
}

fn handle(db: &Tokens, value: &str, _: &AppRequest) -> Result<String, AppError> {
    if value == "rollback" { db.stored.replace(db.committed.clone()); }
    Ok(format!("{}/{}", db.stored.borrow(), db.committed))
}

fn main() {
    let app = App::new(Tokens::default(), |db, value, request| {
        if value == "commit" { db.commit().unwrap(); }
        handle(db, value, request)
    }).reads(handle);
    let app = app.saves_in_background(
        |_, path| { let path = path.to_owned(); Ok(move || fs::write(path, "saved")) },
        |_, _| Ok(()),
    );
    run_app(app.database())
}`,
  java: `
import java.nio.file.Files;
import paxosd.*;

public class Tokens implements Database {
  String stored = "", committed = "";
  public String token() { return stored; }
  public void store(String token) { stored = token; }
  public void commit() { committed = stored; }

  String handle(String value, AppRequest request) {
    if (value.equals("commit")) commit();
    if (value.equals("rollback")) stored = committed;
    return stored + "/" + committed;
  }

  public static void main(String[] args) {
    Tokens db = new Tokens();
    Application.of(db::handle).reads(db::handle)
        .keepsStateInBackground(file -> () -> Files.writeString(file, "saved"), file -> {})
        .database(db).run(args);
  }
}`,
};

describeInlineApps('an application with a database', SOURCES, (start, name) => {
  const directory = useTempDirectory();
  let node: FakeNode;
  let app: RunningProgram;
  let connection: FakeConnection;

  beforeEach(async () => {
    node = await FakeNode.start();
    app = start(node.port);
    connection = await node.accept();
    expect(await connection.receive()).to.include({ type: 11 });
    expect(await connection.receive()).to.include({ type: 13, saves: true, resume: 'new' });
  });

  afterEach(() => node.stop());

  function exchange(entry: number, fields: object): Promise<unknown> {
    connection.send({ type: 12, entry, ...fields });
    return connection.receive();
  }

  const write = (value: string): object => ({ request: { id: 1, no: 1 }, value });

  /** The connection closes without a further response. */
  async function expectExit(entry: number, fields: object, reason: string): Promise<void> {
    const response = await exchange(entry, fields).catch(() => undefined);
    connection.drop();
    const { code, stderr } = await app.ended();
    expect({ response, code }).to.deep.equal({ response: undefined, code: 1 });
    expect(stderr).to.include(reason);
  }

  it('commits on request, marks each write, and serves while it saves', async () => {
    expect(await exchange(4, { load: 'file' })).to.include({ load: 'file' });
    expect(await exchange(4, { commit: 'a' })).to.deep.equal({ type: 14, entry: 4, commit: 'a' });
    expect(await exchange(4, { ...write('x'), read: true })).to.include({ value: 'a/a' });
    expect(await exchange(4, write('x'))).to.include({ value: 'open 4/a' });
    expect(await exchange(5, write('x'))).to.include({ value: 'open 5/a' });
    expect(await exchange(6, { commit: 'b' })).to.include({ commit: 'b' });

    // Writing to a FIFO blocks until the test reads it.
    const save = join(directory(), name);
    execFileSync('mkfifo', [save]);
    connection.send({ type: 12, entry: 6, save });
    expect(await exchange(6, write('x'))).to.include({ value: 'open 6/b' });
    expect(await exchange(7, { commit: 'c' })).to.include({ commit: 'c' });
    expect(await readFile(save, 'utf8')).to.equal('saved');
    expect(await connection.receive()).to.deep.equal({ type: 14, entry: 6, save });

    // A save follows a commit, so a failed one loses nothing.
    const failure = await exchange(7, { save: join(directory(), 'missing/file') });
    expect(failure).to.have.property('value').that.is.not.empty;
    expect(await exchange(7, write('x'))).to.include({ value: 'open 7/c' });
  });

  for (const [handler, read] of Object.entries({ write: false, read: true })) {
    it(`exits if a ${handler} rolls back`, async () => {
      await exchange(1, { commit: 'a' });
      await exchange(1, write('x'));
      await expectExit(2, { ...write('rollback'), read }, 'rolled back at entry 2');
    });
  }

  it('exits if a read rolls back what a write has changed after its own commit', async () => {
    await exchange(1, { commit: 'a' });
    expect(await exchange(1, write('commit'))).to.include({ value: 'open 1/open 1' });
    await expectExit(2, { ...write('rollback'), read: true }, 'rolled back at entry 2');
  });

  it('stores a token only for the first read after an uncommitted write', async () => {
    const read = { ...write('x'), read: true };
    await exchange(1, { commit: 'a' });
    await exchange(1, write('x'));
    expect(await exchange(2, read)).to.include({ value: 'read 2/a' });
    expect(await exchange(3, read)).to.include({ value: 'read 2/a' });
    await exchange(3, write('x'));
    await exchange(4, { commit: 'b' });
    expect(await exchange(4, read)).to.include({ value: 'b/b' });
  });

  it('exits if the node does not begin with a commit', () =>
    expectExit(1, write('x'), 'needs a node that requests commits'));
});
