import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { isBuiltin } from 'node:module';
import {
  closeSync,
  copyFileSync,
  fstatSync,
  ftruncateSync,
  openSync,
  readFileSync,
  readSync,
  writeSync,
} from 'node:fs';
import { WalReader } from '../../src/keep/sqlite/wal-reader.js';
import { backUpDatabase } from '../../src/keep/sqlite/online-backup.js';
import { itWith } from '../support/it-with.js';
import { runToEnd } from '../support/process.js';
import { applyChange, ReplicatedDatabase, useSqlite } from './support.js';
import { needsPython } from '../support/python.js';

/** Returns a statement that inserts `count` rows of random bytes. */
function rows(count: number, bytes: number): string {
  return `with recursive k(i) as (select 1 union all select i + 1 from k where i < ${count}) insert into t (v) select randomblob(${bytes}) from k`;
}

describe('keep, replication of a database', () => {
  needsPython();
  const sqlite = useSqlite();

  async function replicated(...statements: readonly string[]): Promise<ReplicatedDatabase> {
    const path = sqlite.path();
    const table = 'create table t (k integer primary key, v)';
    await sqlite.program.runAll(path, ...statements, 'pragma journal_mode=wal', table);
    const one = await ReplicatedDatabase.initial(path);
    one.ship();
    return one;
  }

  for (const size of [512, 1_024, 8_192, 65_536]) {
    it(`with pages of ${size} bytes`, async () => {
      const one = await replicated(`pragma page_size=${size}`);
      for (let i = 0; i < 5; i++) {
        await sqlite.program.run(one.path, rows(20, 700));
        expect(one.ship()).to.equal(true);
      }
      await sqlite.program.run(one.path, 'pragma page_size=4096');
      await sqlite.program.run(one.path, 'vacuum');
      await one.expectEqual(sqlite.program);
    });
  }

  it('that shrinks and grows repeatedly', async () => {
    const one = await replicated('pragma auto_vacuum=full');
    for (let i = 0; i < 12; i++) {
      await sqlite.program.run(one.path, rows(100 + i * 13, 700));
      if (i % 3 !== 0) one.ship();
      await sqlite.program.run(one.path, 'delete from t where k > 20');
      if (i % 2 === 0) await sqlite.program.run(one.path, 'vacuum');
      one.ship();
      if (i % 4 === 0) await one.shipWhile(sqlite.program.run(one.path, 'pragma wal_checkpoint(truncate)'));
    }
    await one.expectEqual(sqlite.program);
  });

  it('with a large transaction that needs several chunks', async () => {
    const one = await replicated();
    const { database } = one;
    await sqlite.program.run(one.path, rows(1_500, 3_900));
    const change = database.take();
    if (change === undefined) throw new Error('Nothing was committed.');
    expect([...change.parts].length).to.be.above(8);
    // Later commits go into the next changeset.
    await sqlite.program.run(one.path, 'update t set v = 1 where k < 1000');
    one.apply(change);
    expect(() => [...change.parts]).to.throw('after it was confirmed');
    await one.expectEqual(sqlite.program);
  });

  it("that grows past SQLite's lock-byte page at 1 GiB", async () => {
    const page = 65_536;
    const size = 2 ** 30 / page;
    const path = sqlite.path();
    const { program } = sqlite;
    await program.runAll(path, `pragma page_size=${page}`, 'pragma journal_mode=wal', 'create table t (v)');
    await program.close(path);
    // The file is sparse.
    const header = readFileSync(path).subarray(0, 100);
    header.writeUInt32BE(size, 28);
    copyFileSync(path, `${path}.copy`);
    const [file, copy] = [openSync(path, 'r+'), openSync(`${path}.copy`, 'r+')];
    for (const fd of [file, copy]) {
      writeSync(fd, header, 0, header.length, 0);
      ftruncateSync(fd, size * page);
    }
    const database = await WalReader.open(path, { is_logged: true });
    await program.run(path, 'insert into t values (randomblob(100000))');
    const change = database.take();
    if (change === undefined) throw new Error('Nothing was committed.');
    expect([...change.pages].map(({ number }) => number)).to.deep.equal([1, 2, size + 1, size + 2]);
    applyChange(copy, [...change.parts]);
    database.confirm(change);
    expect(fstatSync(copy).size).to.equal((size + 2) * page);
    database.close();
    await program.run(path, 'pragma wal_checkpoint(truncate)');
    const tails = [file, copy].map((fd) => {
      const tail = Buffer.alloc(2 * page);
      readSync(fd, tail, 0, tail.length, size * page);
      closeSync(fd);
      return tail;
    });
    expect(tails[0]?.equals(tails[1] ?? header)).to.equal(true);
    await program.close(path);
  });

  it('that the program maps into memory', async () => {
    const one = await replicated();
    await sqlite.program.run(one.path, 'pragma mmap_size=100000000');
    for (let i = 0; i < 5; i++) {
      await sqlite.program.run(one.path, rows(200, 900));
      one.ship();
      await sqlite.program.run(one.path, 'delete from t where k % 2 = 0');
    }
    await one.expectEqual(sqlite.program);
  });

  it('that is attached to another replicated database', async () => {
    const [one, other] = [await replicated(), await replicated()];
    const { program } = sqlite;
    await program.runAll(one.path, `attach '${other.path}' as other`, 'begin', 'insert into t values (1, 1)');
    await program.runAll(one.path, 'insert into other.t values (1, 1)', 'commit', 'detach other');
    for (const database of [one, other]) {
      expect(database.ship()).to.equal(true);
      await database.expectEqual(program);
    }
  });

  it('whose WAL is padded with repeated frames (psow=0)', async () => {
    const path = sqlite.path();
    const uri = `file:${path}?psow=0`;
    const { program } = sqlite;
    await program.runAll(uri, 'pragma page_size=512', 'pragma journal_mode=wal', 'pragma synchronous=full');
    await program.run(uri, 'create table t (k integer primary key, v)');
    const one = await ReplicatedDatabase.initial(path);
    one.ship();
    for (let i = 0; i < 5; i++) {
      await program.run(uri, rows(3, 100));
      expect(one.ship()).to.equal(true);
      await one.shipWhile(program.run(uri, 'pragma wal_checkpoint(truncate)'));
    }
    expect(one.ship()).to.equal(false);
    await program.close(uri);
    await one.expectEqual(program);
  });

  it('needs its WAL, because the main file after a partial checkpoint differs from the committed state', async () => {
    const path = sqlite.path();
    const { program } = sqlite;
    const settings = ['pragma journal_mode=wal', 'pragma wal_autocheckpoint=0'];
    await program.runAll(
      path,
      ...settings,
      'create table t (k integer primary key, v)',
      'create index i on t (v)',
    );
    await program.run(path, rows(300, 20));
    const reader = sqlite.another();
    await reader.runAll(path, 'begin', 'select count(*) from t');
    await backUpDatabase(path, `${path}.copy`);
    await program.run(path, 'update t set v = randomblob(20) where k % 3 = 0');
    // The checkpoint copies up to the reader's snapshot, but skips pages that were written again.
    await program.run(path, 'pragma wal_checkpoint(passive)');
    expect(readFileSync(path).equals(readFileSync(`${path}.copy`))).to.equal(false);
    expect(await program.run(`${path}.copy`, 'pragma integrity_check')).to.deep.equal([['ok']]);
    await reader.kill();
  });

  (isBuiltin('node:sqlite') ? it : it.skip)('that is written by node:sqlite', async () => {
    const one = await replicated();
    const script = `
      const { DatabaseSync } = require('node:sqlite');
      const database = new DatabaseSync(process.argv[1], { timeout: 20_000 });
      const insert = database.prepare('insert into t (v) values (randomblob(2000))');
      for (let i = 1; i <= 200; i++) {
        insert.run();
        if (i % 50 === 0) database.exec('pragma wal_checkpoint(truncate)');
      }
      database.close();`;
    const args = [process.execPath, '--no-warnings', '-e', script, one.path];
    const { code, stderr } = await one.shipWhile(runToEnd(args));
    expect(code, stderr).to.equal(0);
    expect(await sqlite.program.run(one.path, 'select count(*) from t')).to.deep.equal([[200]]);
    await one.expectEqual(sqlite.program);
  });

  itWith('sqlcipher')('that is encrypted and written by an SQLCipher release of 2016', async () => {
    const path = sqlite.path();
    const run = async (file: string, ...statements: readonly string[]): Promise<string> => {
      const program = spawn('sqlcipher', [file], { stdio: ['pipe', 'pipe', 'inherit'] });
      program.stdin.end(`pragma key='secret';\n${statements.join(';\n')};\n`);
      let output = '';
      program.stdout.setEncoding('utf8').on('data', (text: string) => (output += text));
      await once(program, 'close');
      return output.trim();
    };
    await run(path, 'pragma journal_mode=wal', 'create table t (k integer primary key, v)');
    copyFileSync(path, `${path}.copy`);
    // That release fails with "locking protocol" if the wal-index does not exist yet.
    const one = await ReplicatedDatabase.fresh(path);
    for (let i = 0; i < 5; i++) {
      await run(path, rows(20, 300));
      expect(one.ship()).to.equal(true);
    }
    await run(path, 'vacuum');
    one.ship();
    one.close();
    expect(await run(path, 'select count(*) from t')).to.equal('100');
    expect(readFileSync(path).equals(readFileSync(one.copy)), 'the replica equals the database').to.equal(
      true,
    );
    expect(await run(one.copy, 'pragma integrity_check')).to.equal('ok');
  });
});
