import { expect } from 'chai';
import { closeSync, copyFileSync, openSync, readFileSync, statSync } from 'node:fs';
import { recoverIndex } from '../../../src/keep/sqlite/wal-index-recovery.js';
import { attach, detach } from '../../../src/keep/sqlite/attach.js';
import { useSqlite } from '../support.js';
import { needsPython } from '../../support/python.js';

/** The number of frames in the first block of the wal-index. */
const IN_FIRST_BLOCK = 4_062;

describe('keep, a recovered wal-index', () => {
  needsPython();
  const sqlite = useSqlite();

  /** Returns a database whose program was killed after these statements. */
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

  /** Returns the wal-index that SQLite recovers from the same files. */
  async function recoveredBySqlite(path: string): Promise<Buffer> {
    const other = sqlite.path();
    for (const end of ['', '-wal']) copyFileSync(path + end, other + end);
    await sqlite.program.run(other, 'select count(*) from sqlite_schema');
    const index = readFileSync(`${other}-shm`);
    await sqlite.program.close(other);
    return index;
  }

  it('equals that of SQLite for a WAL left by a crash', async () => {
    const rows = (count: number): string =>
      `with recursive n(i) as (select 1 union all select i + 1 from n where i < ${count}) insert into t select randomblob(400) from n`;
    const path = await crashed('create table t (v)', rows(10), rows(2 * IN_FIRST_BLOCK + 1_000));
    const index = recovered(path);
    expect(index.length).to.be.above(2 * 32_768);
    expect(index.equals(await recoveredBySqlite(path))).to.equal(true);
  });

  it('equals that of SQLite if there is no WAL', async () => {
    const path = sqlite.path();
    await sqlite.program.runAll(path, 'pragma journal_mode=wal', 'create table t (v)');
    await sqlite.program.close(path);
    await sqlite.program.run(path, 'select * from t');
    expect(recoverIndex(undefined).equals(readFileSync(`${path}-shm`))).to.equal(true);
    await sqlite.program.close(path);
  });

  it('is used by a program that reopens a crashed database', async () => {
    const path = await crashed(
      'create table t (v)',
      'insert into t values (1)',
      // A small cache spills uncommitted pages into the WAL.
      'pragma cache_size=1',
      'begin',
      'insert into t select randomblob(300) from pragma_function_list limit 40',
    );
    expect(statSync(`${path}-wal`).size).to.be.above(20 * 512);
    const attached = attach(path);
    await sqlite.program.run(path, 'insert into t values (2)');
    expect(await sqlite.program.run(path, 'select * from t')).to.deep.equal([[1], [2]]);
    expect(await sqlite.program.run(path, 'pragma integrity_check')).to.deep.equal([['ok']]);
    detach(path, attached);
  });
});
