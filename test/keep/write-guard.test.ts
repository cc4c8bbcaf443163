import { expect } from 'chai';
import {
  copyFileSync,
  existsSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { KeepError } from '../../src/keep/common/errors.js';
import { eventually } from '../support/process.js';
import { needsPython } from '../support/python.js';
import { ReplicatedDatabase, useSqlite } from './support.js';

describe('keep, writes that bypass the wal-index', function () {
  needsPython();
  const sqlite = useSqlite();

  /** A fresh working copy with one row, as at the start of an epoch. */
  async function replicated(): Promise<ReplicatedDatabase> {
    const path = sqlite.path();
    await sqlite.program.runAll(path, 'pragma journal_mode=wal', "create table t as select 'old' v");
    await sqlite.program.close(path);
    copyFileSync(path, `${path}.copy`);
    return ReplicatedDatabase.fresh(path);
  }

  /** Verifies the file as `ChangeCapture` does. Resolves to the error code, or to `intact`. */
  async function verdict({ database, copy }: ReplicatedDatabase): Promise<string> {
    return eventually('the comparison', () => {
      try {
        database.poll();
      } catch (error) {
        return error instanceof KeepError && error.endsEpoch ? error.code : String(error);
      }
      if (!database.is_modified) return 'intact';
      database.verify(copy);
      return undefined;
    });
  }

  it('end the epoch if the main file is rewritten in place, even with the same size', async () => {
    const one = await replicated();
    writeFileSync(one.path, readFileSync(one.path, 'latin1').replace('old', 'new'), 'latin1');
    expect(await verdict(one)).to.equal('bypassed');
    one.close();
  });

  it('end the epoch if an older copy replaces checkpointed pages', async () => {
    const one = await replicated();
    const backup = readFileSync(one.path);
    await sqlite.program.run(one.path, "update t set v = 'new'");
    one.ship();
    await eventually('the idle checkpoint', () => readFileSync(one.path).includes('new') || undefined);
    expect(await verdict(one)).to.equal('intact');
    writeFileSync(one.path, backup);
    expect(await verdict(one)).to.equal('bypassed');
    one.close();
  });

  it('do not include touch, or a checkpoint by the program', async () => {
    const one = await replicated();
    await sqlite.program.run(one.path, "insert into t values ('in the WAL')");
    one.ship();
    utimesSync(one.path, new Date(), new Date());
    one.database.poll();
    expect(one.database.is_modified).to.equal(true);
    expect(await verdict(one)).to.equal('intact');
    await sqlite.program.run(one.path, "insert into t values ('later')");
    await one.shipWhile(sqlite.program.run(one.path, 'pragma wal_checkpoint(truncate)'));
    expect(await verdict(one)).to.equal('intact');
    await one.expectEqual(sqlite.program);
  });

  it('end the epoch if a SQLite without shared memory commits to the WAL', async () => {
    const one = await replicated();
    const unlocked = `file:${one.path}?vfs=unix-none`;
    const program = sqlite.another();
    await program.runAll(unlocked, 'pragma locking_mode=exclusive', 'select * from t');
    expect(await verdict(one)).to.equal('intact');
    await program.run(unlocked, "insert into t values ('hidden')");
    expect(statSync(`${one.path}-wal`).size).to.be.above(0);
    expect(await verdict(one)).to.equal('bypassed');
    one.close();
  });

  it('end the epoch also after a pre-start command has committed through the wal-index', async () => {
    const one = await replicated();
    await sqlite.program.run(one.path, "insert into t values ('migrated')");
    await sqlite.program.close(one.path);
    one.ship();
    one.database.expectNewWriter();
    const unlocked = `file:${one.path}?vfs=unix-none`;
    await sqlite
      .another()
      .runAll(unlocked, 'pragma locking_mode=exclusive', "insert into t values ('hidden')");
    expect(await verdict(one)).to.equal('bypassed');
    one.close();
  });

  it('do not include the commits after the WAL was removed', async () => {
    const one = await replicated();
    const insertAndRemove = async (is_closed: boolean): Promise<boolean> => {
      await sqlite.program.run(one.path, 'insert into t values (randomblob(20000))');
      if (is_closed) await sqlite.program.close(one.path);
      const removal = one.database.removeWal(() => false);
      expect(existsSync(`${one.path}-wal`), 'the WAL of an unconfirmed commit').to.equal(true);
      one.ship();
      await removal;
      expect(await verdict(one)).to.equal('intact');
      expect(readFileSync(one.path).equals(readFileSync(one.copy))).to.equal(true);
      return !existsSync(`${one.path}-wal`);
    };
    for (const is_closed of [true, true, false, true])
      expect(await insertAndRemove(is_closed)).to.equal(is_closed);
    expect(await sqlite.program.run(one.path, 'select count(*) from t')).to.deep.equal([[5]]);
    one.close();
  });

  it('do not include the frames of a transaction that is open or rolled back', async () => {
    const one = await replicated();
    await sqlite.program.runAll(
      one.path,
      'pragma cache_size=1',
      'begin',
      'insert into t values (zeroblob(500000))',
    );
    expect(statSync(`${one.path}-wal`).size).to.be.above(0);
    expect(await verdict(one)).to.equal('intact');
    await sqlite.program.run(one.path, 'rollback');
    expect(await verdict(one)).to.equal('intact');
    await one.expectEqual(sqlite.program);
  });

  it('end the epoch if the symbolic link is changed, or the -shm file is deleted', async () => {
    const [target, other, link] = [sqlite.path(), sqlite.path(), sqlite.path()];
    for (const path of [target, other]) await sqlite.program.run(path, 'create table t (v)');
    symlinkSync(target, link);
    const linked = await ReplicatedDatabase.initial(link);
    linked.ship();
    await sqlite.program.run(link, 'insert into t values (1)');
    expect(linked.ship(), 'a commit through the link').to.equal(true);
    rmSync(link);
    symlinkSync(other, link);
    expect(await verdict(linked)).to.equal('replaced');
    linked.close();
    const one = await replicated();
    rmSync(`${one.path}-shm`);
    expect(await verdict(one)).to.equal('damaged');
    one.close();
  });
});
