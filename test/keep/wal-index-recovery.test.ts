import { expect } from 'chai';
import { closeSync, copyFileSync, openSync, readFileSync, statSync } from 'node:fs';
import { recoverIndex } from '../../src/keep/sqlite/wal-index-recovery.js';
import { Followed, useSqlite } from './support.js';
import { needsPython } from '../support/python.js';

/** Frames in the first block, and in each of the others. */
const IN_FIRST_BLOCK = 4_062;

describe('keep, the wal-index', () => {
  needsPython();
  const sqlite = useSqlite();

  /** What was left by a program that was killed. */
  async function crashed(...statements: readonly string[]): Promise<string> {
    const path = sqlite.path();
    const program = sqlite.another();
    const settings = ['pragma page_size=512', 'pragma journal_mode=wal', 'pragma wal_autocheckpoint=0'];
    await program.runAll(path, ...settings, ...statements);
    await program.kill();
    return path;
  }

  function recovered(path: string): Buffer {
    const wal = openSync(`${path}-wal`, 'r');
    try {
      return recoverIndex(wal);
    } finally {
      closeSync(wal);
    }
  }

  /** What SQLite itself makes of the same files. */
  async function made(path: string): Promise<Buffer> {
    const other = sqlite.path();
    for (const end of ['', '-wal']) copyFileSync(path + end, other + end);
    await sqlite.program.run(other, 'select count(*) from sqlite_schema');
    const index = readFileSync(`${other}-shm`);
    await sqlite.program.close(other);
    return index;
  }

  it('is the same as SQLite makes of a -wal that a crash has left', async () => {
    const rows = (count: number): string =>
      `with recursive n(i) as (select 1 union all select i + 1 from n where i < ${count}) insert into t select randomblob(400) from n`;
    const path = await crashed('create table t (v)', rows(10), rows(2 * IN_FIRST_BLOCK + 1_000));
    const index = recovered(path);
    expect(index.length).to.be.above(2 * 32_768);
    expect(index.equals(await made(path))).to.equal(true);
  });

  it('is the same as SQLite makes without a -wal', async () => {
    const path = sqlite.path();
    await sqlite.program.runAll(path, 'pragma journal_mode=wal', 'create table t (v)');
    await sqlite.program.close(path);
    await sqlite.program.run(path, 'select * from t');
    expect(recoverIndex(undefined).equals(readFileSync(`${path}-shm`))).to.equal(true);
    await sqlite.program.close(path);
  });

  it('lets a database be followed that a crash has left, before its program is there and afterwards', async () => {
    const path = await crashed(
      'create table t (v)',
      'insert into t values (1)',
      // So some pages are written before anything is committed.
      'pragma cache_size=1',
      'begin',
      'insert into t select randomblob(300) from pragma_function_list limit 40',
    );
    expect(statSync(`${path}-wal`).size).to.be.above(20 * 512);
    const followed = await Followed.whole(path);
    expect(followed.ship()).to.equal(true);
    await sqlite.program.run(path, 'insert into t values (2)');
    expect(followed.ship()).to.equal(true);
    expect(await sqlite.program.run(path, 'select * from t')).to.deep.equal([[1], [2]]);
    await followed.expectEqual(sqlite.program);
  });
});
