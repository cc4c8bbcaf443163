import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { isBuiltin } from 'node:module';
import { closeSync, ftruncateSync, openSync, readFileSync, renameSync, statSync, writeSync } from 'node:fs';
import { setImmediate as turn } from 'node:timers/promises';
import { committedBlocks, filesAt } from '../../../src/keep/sqlite/committed-state.js';
import { backUpDatabase } from '../../../src/keep/sqlite/online-backup.js';
import { itSlow } from '../../support/depth.js';
import { itWith } from '../../support/it-with.js';
import { runToEnd } from '../../support/process.js';
import { needsPython } from '../../support/python.js';
import { itUnless, lacks } from '../../support/skipping.js';
import { usePair, type Machine, type Pair } from './support.js';
import { useSqlite } from '../support.js';
import { query } from './databases.js';

/** Returns a statement that inserts `count` rows of random bytes. */
function rows(count: number, bytes: number): string {
  return `with recursive k(i) as (select 1 union all select i + 1 from k where i < ${count}) insert into t (v) select randomblob(${bytes}) from k`;
}

function databaseOf(machine: Machine, number = 0): string {
  return machine.at(`${number}.db`);
}

async function promote(pair: Pair, machine = pair.primary): Promise<void> {
  await pair.promote(machine);
  await pair.cut();
}

function digestOf(machine: Machine): string {
  const hash = createHash('sha256');
  for (const block of committedBlocks(filesAt(databaseOf(machine)))) hash.update(block);
  return hash.digest('hex');
}

/** Replicates the remaining commits, and compares the first database with its copy. */
async function expectEqual(pair: Pair): Promise<void> {
  await pair.cut();
  await pair.replica.follow();
  expect(digestOf(pair.replica), 'the committed state of the replica').to.equal(digestOf(pair.primary));
}

const TABLE = 'create table t (k integer primary key, v)';

describe('keep, replication of a database', function () {
  needsPython();
  this.timeout(120_000);
  const [sqlite, newPair] = [useSqlite(), usePair()];

  async function replicated(...statements: readonly string[]): Promise<{ pair: Pair; path: string }> {
    const pair = newPair();
    const path = databaseOf(pair.primary);
    await sqlite.program.runAll(path, ...statements, 'pragma journal_mode=wal', TABLE);
    await promote(pair);
    return { pair, path };
  }

  /** Runs each statement, and replicates it. */
  async function runAll(pair: Pair, path: string, ...statements: readonly string[]): Promise<void> {
    for (const sql of statements) {
      await sqlite.program.run(path, sql);
      await expectEqual(pair);
    }
  }

  const countOnReplica = (pair: Pair): Promise<unknown[]> =>
    query(sqlite.program, pair, databaseOf(pair.replica), 'select count(*) from t');

  for (const size of [512, 1_024, 8_192, 65_536]) {
    it(`with pages of ${size} bytes`, async () => {
      const { pair, path } = await replicated(`pragma page_size=${size}`);
      await runAll(
        pair,
        path,
        ...Array.from({ length: 5 }, () => rows(20, 700)),
        'pragma page_size=4096',
        'vacuum',
      );
      expect(await countOnReplica(pair)).to.deep.equal([100]);
    });
  }

  it('that shrinks and grows repeatedly', async () => {
    const { pair, path } = await replicated('pragma auto_vacuum=full');
    for (let i = 0; i < 12; i++) {
      await sqlite.program.run(path, rows(100 + i * 13, 700));
      if (i % 3 !== 0) await pair.cut();
      await sqlite.program.run(path, 'delete from t where k > 20');
      if (i % 2 === 0) await sqlite.program.run(path, 'vacuum');
      await expectEqual(pair);
      if (i % 4 === 0) await sqlite.program.run(path, 'pragma wal_checkpoint(truncate)');
    }
    expect(await countOnReplica(pair)).to.deep.equal([20]);
  });

  it('with a large transaction that needs several requests', async () => {
    const { pair, path } = await replicated();
    await sqlite.program.run(path, rows(3_000, 3_900));
    expect(await pair.step()).to.include({ outcome: 'partial' });
    await runAll(pair, path, 'update t set v = 1 where k < 1000');
    expect(await countOnReplica(pair)).to.deep.equal([3_000]);
  });

  itSlow("that grows past SQLite's lock-byte page at 1 GiB", async () => {
    const page = 65_536;
    const size = 2 ** 30 / page;
    const pair = newPair();
    const [path, { program }] = [databaseOf(pair.primary), sqlite];
    await program.runAll(path, `pragma page_size=${page}`, 'pragma journal_mode=wal', 'create table t (v)');
    await program.close(path);
    // The file is sparse.
    const header = readFileSync(path).subarray(0, 100);
    header.writeUInt32BE(size, 28);
    const file = openSync(path, 'r+');
    writeSync(file, header, 0, header.length, 0);
    ftruncateSync(file, size * page);
    closeSync(file);
    await promote(pair);
    await program.run(path, 'insert into t values (randomblob(100000))');
    await runAll(pair, path, 'pragma wal_checkpoint(truncate)');
    expect(statSync(databaseOf(pair.replica)).size).to.equal((size + 2) * page);
  });

  it('that the program maps into memory', async () => {
    const { pair, path } = await replicated('pragma mmap_size=100000000');
    for (let i = 0; i < 5; i++) await runAll(pair, path, rows(200, 900), 'delete from t where k % 2 = 0');
  });

  it('that is attached to another replicated database', async () => {
    const pair = newPair();
    const [{ program }, path, other] = [sqlite, databaseOf(pair.primary), databaseOf(pair.primary, 1)];
    for (const one of [path, other]) await program.run(one, TABLE);
    await promote(pair);
    await program.runAll(path, `attach '${other}' as other`, 'begin', 'insert into t values (1, 1)');
    await runAll(pair, path, 'insert into other.t values (1, 1)', 'commit', 'detach other');
    expect(await query(program, pair, databaseOf(pair.replica, 1), 'select v from t')).to.deep.equal([1]);
  });

  it('whose WAL is padded with repeated frames (psow=0)', async () => {
    const pair = newPair();
    const uri = `file:${databaseOf(pair.primary)}?psow=0`;
    const settings = ['pragma page_size=512', 'pragma journal_mode=wal', 'pragma synchronous=full'];
    await sqlite.program.runAll(uri, ...settings, TABLE);
    await promote(pair);
    for (let i = 0; i < 5; i++) await runAll(pair, uri, rows(3, 100), 'pragma wal_checkpoint(truncate)');
    expect(await countOnReplica(pair)).to.deep.equal([15]);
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

  it('that is replaced by a renamed backup while it is closed', async () => {
    const { pair, path } = await replicated();
    await sqlite.program.close(path);
    await sqlite.program.runAll(`${path}.upload`, TABLE, rows(7, 10));
    await sqlite.program.close(`${path}.upload`);
    renameSync(`${path}.upload`, path);
    await expectEqual(pair);
    expect(await countOnReplica(pair)).to.deep.equal([7]);
  });

  itUnless(lacks('a Node.js with node:sqlite', isBuiltin('node:sqlite')))(
    'that is written by node:sqlite',
    async () => {
      const { pair, path } = await replicated();
      const script = `
      const { DatabaseSync } = require('node:sqlite');
      const database = new DatabaseSync(process.argv[1], { timeout: 20_000 });
      const insert = database.prepare('insert into t (v) values (randomblob(2000))');
      for (let i = 1; i <= 200; i++) {
        insert.run();
        if (i % 50 === 0) database.exec('pragma wal_checkpoint(truncate)');
      }
      database.close();`;
      const args = [process.execPath, '--no-warnings', '-e', script, path];
      const program = { is_over: false };
      const ended = runToEnd(args).finally(() => (program.is_over = true));
      while (!program.is_over) await Promise.all([pair.step(), turn()]);
      const { code, stderr } = await ended;
      expect(code, stderr).to.equal(0);
      await expectEqual(pair);
      expect(await countOnReplica(pair)).to.deep.equal([200]);
    },
  );

  itWith('sqlcipher')('that is encrypted and written by an SQLCipher release of 2016', async () => {
    const pair = newPair();
    const path = databaseOf(pair.primary);
    const run = async (file: string, ...statements: readonly string[]): Promise<string> => {
      const program = spawn('sqlcipher', [file], { stdio: ['pipe', 'pipe', 'inherit'] });
      program.stdin.end(`pragma key='secret';\n${statements.join(';\n')};\n`);
      let output = '';
      program.stdout.setEncoding('utf8').on('data', (text: string) => (output += text));
      await once(program, 'close');
      return output.trim();
    };
    await run(path, 'pragma journal_mode=wal', 'create table t (k integer primary key, v)');
    await promote(pair);
    await run(path, rows(20, 300));
    for (const sql of [rows(20, 300), 'pragma wal_checkpoint(passive)', rows(20, 300), 'vacuum']) {
      await run(path, sql);
      await expectEqual(pair);
    }
    await promote(pair, pair.replica);
    expect(await run(databaseOf(pair.primary), 'select count(*) from t', 'pragma integrity_check')).to.equal(
      '60\nok',
    );
  });
});
