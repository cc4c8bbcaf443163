import { expect } from 'chai';
import {
  closeSync,
  copyFileSync,
  existsSync,
  openSync,
  readFileSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { tryLock } from '../../../src/journal/native-lock.js';
import { KeepError, type KeepErrorCode } from '../../../src/keep/common/errors.js';
import { backUpDatabase } from '../../../src/keep/sqlite/online-backup.js';
import { paxosd, runToEnd } from '../../support/process.js';
import { useSqlite } from '../support.js';
import { needsPython } from '../../support/python.js';

describe('keep, an online backup of a database', () => {
  needsPython();
  const sqlite = useSqlite();

  async function expectRefused(
    path: string,
    target: string,
    code: KeepErrorCode,
    text: string,
  ): Promise<void> {
    const error: unknown = await backUpDatabase(path, target).then(
      () => undefined,
      (reason: unknown) => reason,
    );
    expect(error).to.be.instanceOf(KeepError).that.includes({ code });
    expect((error as KeepError).message).to.include(text);
    if (code !== 'exists') expect(existsSync(target)).to.equal(false);
    expect(existsSync(`${target}.paxosd-part`)).to.equal(false);
  }

  it('is consistent while the database is being written', async () => {
    const path = sqlite.path();
    const { program } = sqlite;
    await program.runAll(path, 'pragma journal_mode=wal', 'create table t (k integer primary key, n, v)');
    const rows = 'with recursive k(i) as (select 1 union all select i + 1 from k where i < 500)';
    await program.run(path, `${rows} insert into t select i, 0, randomblob(1000) from k`);
    const writer = sqlite.another();
    let is_over = false;
    let written = 0;
    const write = async (): Promise<void> => {
      for (; !is_over; written++) await writer.run(path, 'update t set n = n + 1');
    };
    const copy = async (): Promise<void> => {
      for (let i = 0; i < 5; i++) {
        const before = written;
        const target = sqlite.path();
        const bytes = await backUpDatabase(path, target);
        expect(bytes).to.equal(statSync(target).size);
        const [row = []] = await program.run(target, 'select min(n), max(n), count(*) from t');
        expect(row[0]).to.equal(row[1]).and.to.be.at.least(before);
        expect(row[2]).to.equal(500);
        expect(await program.run(target, 'pragma integrity_check')).to.deep.equal([['ok']]);
        await program.close(target);
      }
      is_over = true;
    };
    await Promise.all([write(), copy()]);
    await writer.close(path);
    await writer.kill();
    await program.close(path);
    expect(existsSync(`${path}-shm`), 'the -shm file remains').to.equal(false);
  });

  it('excludes an open transaction in rollback journal mode', async () => {
    const path = sqlite.path();
    const target = sqlite.path();
    const { program } = sqlite;
    await program.runAll(
      path,
      'create table t (v)',
      'insert into t values (1)',
      'begin',
      'insert into t values (2)',
    );
    const before = readFileSync(path);
    await backUpDatabase(path, target);
    expect(readFileSync(target).equals(before)).to.equal(true);
    await program.run(path, 'commit');
    expect(await program.run(path, 'pragma journal_mode')).to.deep.equal([['delete']]);
    expect(await program.run(target, 'select * from t')).to.deep.equal([[1]]);
    for (const one of [path, target]) await program.close(one);
  });

  it('includes the commits in a WAL that a crash left behind', async () => {
    const path = sqlite.path();
    const target = sqlite.path();
    const program = sqlite.another();
    await program.runAll(path, 'pragma journal_mode=wal', 'create table t (v)', 'insert into t values (1)');
    await program.kill();
    const wal = readFileSync(`${path}-wal`);
    await backUpDatabase(path, target);
    expect(readFileSync(`${path}-wal`).equals(wal), 'the WAL is unchanged').to.equal(true);
    expect(await sqlite.program.run(target, 'select * from t')).to.deep.equal([[1]]);
    await sqlite.program.close(target);
  });

  it('rejects an invalid source or target with the reason', async () => {
    const path = sqlite.path();
    const target = sqlite.path();
    const { program } = sqlite;
    await expectRefused(path, target, 'missing', 'the file does not exist');
    writeFileSync(path, 'no database '.repeat(100));
    await expectRefused(path, target, 'foreign', 'is not a SQLite database');
    const database = sqlite.path();
    await program.run(database, 'create table t (v)');
    await program.close(database);
    await expectRefused(database, path, 'exists', 'already exists');
    await expectRefused(database, join(target, 'x.db'), 'missing', 'Create it first');
    const journal = sqlite.path();
    copyFileSync(database, journal);
    writeFileSync(`${journal}-journal`, Buffer.from('d9d505f920a163d7', 'hex'));
    await expectRefused(journal, target, 'interrupted', 'Start the program once');
    const future = readFileSync(database).fill(3, 18, 20);
    writeFileSync(path, future);
    await expectRefused(path, target, 'unsupported', 'Use journal_mode=WAL');
  });

  it('has the permissions of the database', async () => {
    const path = sqlite.path();
    await sqlite.program.run(path, 'create table t (v)');
    await sqlite.program.close(path);
    writeFileSync(`${path}.private`, readFileSync(path), { mode: 0o644 });
    const target = sqlite.path();
    await backUpDatabase(`${path}.private`, target);
    expect(statSync(target).mode & 0o777).to.equal(0o600);
  });

  it('fails while another process writes the target, and overwrites an abandoned partial file', async () => {
    const path = sqlite.path();
    await sqlite.program.run(path, 'create table t (v)');
    await sqlite.program.close(path);
    const target = sqlite.path();
    const left = 'data of another process '.repeat(1000);
    writeFileSync(`${target}.paxosd-part`, left);
    const other = openSync(`${target}.paxosd-part`, 'r+');
    expect(tryLock(other)).to.equal(true);
    const refused: unknown = await backUpDatabase(path, target).catch((error: unknown) => error);
    expect(refused).to.be.instanceOf(KeepError).that.includes({ code: 'in-use' });
    expect(readFileSync(`${target}.paxosd-part`, 'utf8')).to.equal(left);
    closeSync(other);
    await backUpDatabase(path, target);
    expect(readFileSync(target).equals(readFileSync(path))).to.equal(true);
    expect(existsSync(`${target}.paxosd-part`)).to.equal(false);
  });

  it("does not take a user's TARGET.part for its temporary file", async () => {
    const [path, target] = [sqlite.path(), sqlite.path()];
    await sqlite.program.run(path, 'create table t (v)');
    writeFileSync(`${target}.part`, 'a download');
    await backUpDatabase(path, target);
    expect(readFileSync(`${target}.part`, 'utf8')).to.equal('a download');
  });

  it('is written by paxosd copy, which refuses an existing target', async () => {
    const path = sqlite.path();
    await sqlite.program.runAll(path, 'pragma journal_mode=wal', 'create table t (v)');
    const copied = await runToEnd(paxosd('copy', path, `${path}.copy`));
    expect(copied).to.include({ code: 0, stderr: '', stdout: `copied ${path} to ${path}.copy: 8 KiB\n` });
    const refused = await runToEnd(paxosd('copy', path, `${path}.copy`));
    expect(refused.code).to.equal(1);
    expect(refused.stderr).to.equal(
      `paxosd: ${path}.copy already exists. Remove it or specify another file.\n`,
    );
    await sqlite.program.close(path);
  });
});
