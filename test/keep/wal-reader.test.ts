import { expect } from 'chai';
import {
  closeSync,
  copyFileSync,
  existsSync,
  openSync,
  readFileSync,
  renameSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { KeepError, type KeepErrorCode } from '../../src/keep/common/errors.js';
import type { Changeset } from '../../src/keep/sqlite/captured-changeset.js';
import { WalReader } from '../../src/keep/sqlite/wal-reader.js';
import { sumsOf } from '../../src/keep/sqlite/wal-index.js';
import { eventually } from '../support/process.js';
import { Followed, useSqlite } from './support.js';
import { needsPython } from '../support/python.js';

/** Of the two copies at the beginning of a `-shm` file. */
const COPY_BYTES = 48;
const CHECKED_BYTES = 40;

describe('keep, a followed database', () => {
  needsPython();
  const sqlite = useSqlite();

  /** A database in WAL mode that a program has open. */
  async function made(...statements: readonly string[]): Promise<string> {
    const path = sqlite.path();
    const table = 'create table t (k integer primary key, v)';
    await sqlite.program.runAll(path, 'pragma journal_mode=wal', table, ...statements);
    return path;
  }

  async function insert(path: string, count = 1, name?: string): Promise<void> {
    for (let i = 0; i < count; i++) {
      await sqlite.program.run(path, 'insert into t (v) values (randomblob(300))', name ? { name } : {});
    }
  }

  it('gives the whole of it first, then what each commit has changed', async () => {
    const path = await made("insert into t values (1, 'old')");
    const followed = await Followed.whole(path);
    expect(followed.ship()).to.equal(true);
    expect(followed.ship()).to.equal(false);
    const { bytes } = followed;
    await sqlite.program.run(path, "insert into t values (2, 'new')");
    expect(followed.ship()).to.equal(true);
    expect(followed.bytes - bytes).to.be.within(1, 200);
    await followed.expectEqual(sqlite.program);
  });

  it('takes several commits as one change, and none twice', async () => {
    const path = await made();
    const followed = await Followed.whole(path);
    followed.ship();
    await insert(path, 5);
    const first = followed.database.take();
    expect(followed.database.poll()).to.equal(false);
    expect(followed.database.take()).to.equal(undefined);
    await insert(path);
    expect(followed.database.poll()).to.equal(true);
    const second = followed.database.take();
    // Both are under way.
    for (const change of [first, second]) if (change !== undefined) followed.apply(change);
    await followed.expectEqual(sqlite.program);
  });

  it('reads a large transaction in steps, whatever is committed in between', async () => {
    const path = await made();
    const followed = await Followed.whole(path);
    followed.ship();
    const { database } = followed;
    const readAhead = (): number => {
      let steps = 0;
      database.poll();
      while (database.readAhead()) steps++;
      return steps;
    };
    expect(readAhead()).to.equal(0);
    const large = 'insert into t (v) select zeroblob(3000) from numbers';
    const series =
      'with recursive numbers (n) as (select 1 union all select n + 1 from numbers where n < 2500)';
    await sqlite.program.run(path, `${series} ${large}`);
    expect(readAhead()).to.be.within(2, 4);
    await insert(path, 3);
    expect(followed.ship()).to.equal(true);

    // What was read counts for nothing when the -wal has begun anew.
    await sqlite.program.run(path, `${series} ${large}`);
    expect(database.poll() && database.readAhead()).to.equal(true);
    expect(followed.ship()).to.equal(true);
    await followed.shipWhile(sqlite.program.run(path, 'pragma wal_checkpoint(restart)'));
    await insert(path);
    expect(readAhead()).to.equal(0);
    expect(followed.ship()).to.equal(true);
    await followed.expectEqual(sqlite.program);
  });

  it('copies a large transaction into the database in steps, though a small one follows at once', async () => {
    const path = await made();
    const followed = await Followed.whole(path);
    followed.ship();
    await sqlite.program.run(path, 'insert into t (v) values (zeroblob(60000000))');
    const large = followed.database.take();
    await insert(path);
    if (large !== undefined) followed.apply(large);
    // The node does nothing else in the meantime.
    expect(followed.ship()).to.equal(true);
    expect(statSync(path).size).to.be.below(statSync(followed.copy).size / 4);
    await followed.expectEqual(sqlite.program);
  });

  it('gives a change as it was when it was taken, whatever is taken behind it', async () => {
    const path = await made();
    const followed = await Followed.whole(path);
    followed.ship();
    const changes = [];
    for (const sql of [
      'insert into t (v) values (randomblob(2000000))',
      'update t set v = randomblob(2000000)',
    ]) {
      await sqlite.program.run(path, sql);
      changes.push(followed.database.take() ?? expect.fail('no change'));
    }
    await sqlite.program.run(path, 'update t set v = v || 1');
    changes.push(followed.database.take() ?? expect.fail('no change'));
    for (const change of changes) {
      expect([...change.parts]).to.have.length(change.chunk_count);
      followed.apply(change);
    }
    await followed.expectEqual(sqlite.program);
  });

  it('keeps its frames from every kind of checkpoint, from the last one to close, and from a change of mode', async () => {
    const path = await made();
    const followed = await Followed.whole(path);
    followed.ship();
    await insert(path, 3);
    const before = readFileSync(path);
    const { program } = sqlite;
    await program.run(path, 'pragma wal_checkpoint(passive)');
    for (const mode of ['full', 'restart', 'truncate']) {
      const [row = []] = await program.run(path, `pragma wal_checkpoint(${mode})`, {
        name: mode,
        timeout_s: 0,
      });
      expect(row[0], `${mode} is busy`).to.equal(1);
      await program.close(path, mode);
    }
    await rejects(program.run(path, 'pragma journal_mode=delete', { name: 'hasty', timeout_s: 0 }), 'locked');
    await program.close(path, 'hasty');
    await program.close(path);
    expect(readFileSync(path).equals(before), 'nothing was copied').to.equal(true);
    expect(followed.ship()).to.equal(true);
    await followed.expectEqual(program);
  });

  it('lets checkpoints of a patient program pass when the log has everything', async () => {
    const path = await made();
    const followed = await Followed.whole(path);
    followed.ship();
    for (const mode of ['full', 'restart', 'truncate', 'full', 'truncate', 'restart']) {
      await insert(path, 3);
      const [row = []] = await followed.shipWhile(sqlite.program.run(path, `pragma wal_checkpoint(${mode})`));
      expect(row[0], `${mode} was busy`).to.equal(0);
      expect(row[1], `${mode} has copied all`).to.equal(row[2]);
    }
    await insert(path);
    await followed.expectEqual(sqlite.program);
  });

  it('lets them pass beside a program that writes all the time', async () => {
    const path = await made();
    const followed = await Followed.whole(path);
    followed.ship();
    const writer = sqlite.another();
    let isOver = false;
    const write = async (): Promise<void> => {
      while (!isOver) await writer.run(path, 'insert into t (v) values (randomblob(100))');
    };
    const checkpoint = async (): Promise<void> => {
      for (const mode of ['full', 'restart', 'truncate', 'full', 'restart', 'truncate']) {
        const [row = []] = await sqlite.program.run(path, `pragma wal_checkpoint(${mode})`);
        expect(row[0], `${mode} was busy`).to.equal(0);
      }
      isOver = true;
    };
    await followed.shipWhile(Promise.all([write(), checkpoint()]));
    await writer.close(path);
    await writer.kill();
    await followed.expectEqual(sqlite.program);
  });

  it('copies what is confirmed into the database file, so that the -wal begins anew', async () => {
    const path = await made('create index i on t (v)', 'pragma wal_autocheckpoint=0');
    const followed = await Followed.whole(path);
    followed.ship();
    for (let i = 0; i < 10; i++) {
      await insert(path, 50);
      followed.ship();
    }
    // 500 transactions have 1,000 frames and more, as each changes the table and its index.
    expect(readFileSync(`${path}-wal`).length).to.be.below(800 * 4_096);
    await followed.expectEqual(sqlite.program);
  });

  it('copies nothing that a reader must not see yet', async () => {
    const path = await made('pragma wal_autocheckpoint=0');
    const { program } = sqlite;
    const followed = await Followed.whole(path);
    await program.run(path, 'insert into t (v) select 0 from pragma_function_list limit 100');
    await program.run(path, 'insert into t (v) select randomblob(3000) from pragma_function_list limit 100');
    followed.ship();
    const reader = sqlite.another();
    const total = 'select sum(v), count(*) from t where k <= 100';
    // It reads each page again.
    await reader.runAll(path, 'pragma cache_size=1', 'begin');
    const seen = await reader.run(path, total);
    for (let i = 0; i < 6; i++) {
      await program.run(path, 'update t set v = v + 1 where k <= 100');
      await program.run(path, 'update t set v = randomblob(3000) where k > 100');
      followed.ship();
    }
    await reader.run(path, 'select sum(length(v)) from t');
    expect(await reader.run(path, total)).to.deep.equal(seen);
    await reader.kill();
    await followed.expectEqual(program);
  });

  it('gives whole pages where others have copied what was not read', async () => {
    const path = await made();
    const followed = await Followed.whole(path);
    followed.ship();
    await followed.shipWhile(sqlite.program.run(path, 'pragma wal_checkpoint(truncate)'));
    const isKnown = async (): Promise<boolean[]> => {
      await insert(path);
      const change = followed.database.take();
      const known = [...(change?.pages ?? [])].map(({ before }) => before !== undefined);
      if (change !== undefined) followed.apply(change);
      return known;
    };
    expect(await isKnown()).to.deep.equal([true]);
    await followed.shipWhile(sqlite.program.run(path, 'pragma wal_checkpoint(truncate)'));
    // Somebody has begun to copy 255 frames.
    const shm = openSync(`${path}-shm`, 'r+');
    writeSync(shm, Buffer.from([255, 0, 0, 0]), 0, 4, 128);
    closeSync(shm);
    expect(await isKnown()).to.deep.equal([false]);
    await followed.expectEqual(sqlite.program);
  });

  it('lets the -wal begin anew beneath a program that never stops, and always has something that is under way', async () => {
    const path = sqlite.path();
    const { program } = sqlite;
    await program.runAll(
      path,
      'pragma page_size=512',
      'pragma journal_mode=wal',
      'pragma wal_autocheckpoint=0',
    );
    await program.run(path, 'create table t (k integer primary key, v)');
    const followed = await Followed.whole(path);
    followed.ship();
    let last: Changeset | undefined;
    for (let i = 0; i < 60; i++) {
      await program.run(path, 'insert into t (v) select randomblob(400) from pragma_function_list limit 100');
      const next = followed.database.take();
      if (last !== undefined) followed.apply(last);
      last = next;
    }
    if (last !== undefined) followed.apply(last);
    // 60 transactions have more than 6,000 frames.
    expect(readFileSync(`${path}-wal`).length).to.be.below(5_000 * 536);
    await followed.expectEqual(program);
  });

  it('is turned from a rollback journal to WAL mode beneath a program that goes on', async () => {
    const path = sqlite.path();
    const { program } = sqlite;
    await program.runAll(path, 'create table t (k integer primary key, v)', 'insert into t (v) values (1)');
    const followed = await Followed.whole(path);
    followed.ship();
    await program.run(path, 'insert into t (v) values (2)');
    expect(await program.run(path, 'pragma journal_mode')).to.deep.equal([['wal']]);
    expect(followed.ship()).to.equal(true);
    await followed.expectEqual(program);
  });

  it('has what a writer had committed that died between the two copies of its count, which are mended', async () => {
    const path = await made();
    const followed = await Followed.whole(path);
    followed.ship();
    for (const copy of [0, COPY_BYTES]) {
      await insert(path);
      const shm = openSync(`${path}-shm`, 'r+');
      writeSync(shm, Buffer.alloc(20, 7), 0, 20, copy + 4);
      closeSync(shm);
      expect(followed.ship()).to.equal(true);
      await eventually('two equal copies', () => {
        const bytes = readFileSync(`${path}-shm`);
        const [first, second] = [bytes.subarray(0, COPY_BYTES), bytes.subarray(COPY_BYTES, 2 * COPY_BYTES)];
        return first.equals(second) || undefined;
      });
    }
    await insert(path);
    expect(followed.ship()).to.equal(true);
    await followed.expectEqual(sqlite.program);
  });

  it('is given up if a commit was missed', async () => {
    const path = await made();
    const followed = await Followed.whole(path);
    followed.ship();
    await insert(path);
    const bytes = readFileSync(`${path}-shm`).subarray(0, COPY_BYTES);
    // The -wal has begun anew, and SQLite has counted commits that nobody has seen.
    bytes.writeUInt32LE(bytes.readUInt32LE(8) + 2, 8);
    bytes.writeUInt32LE(0, 16);
    bytes.writeUInt32LE(bytes.readUInt32LE(32) + 1, 32);
    for (const [i, sum] of sumsOf(bytes.subarray(0, CHECKED_BYTES)).entries())
      bytes.writeUInt32LE(sum, CHECKED_BYTES + 4 * i);
    const shm = openSync(`${path}-shm`, 'r+');
    writeSync(shm, bytes, 0, COPY_BYTES, 0);
    closeSync(shm);
    expect(followed.database.poll()).to.equal(true);
    for (const use of [() => followed.database.take(), () => followed.database.poll()]) {
      expect(use)
        .to.throw(KeepError, 'were overwritten before they were read')
        .that.includes({ code: 'missed', endsEpoch: true });
    }
    followed.close();
    await sqlite.program.close(path);
  });

  it('is given up if its file is replaced', async () => {
    const path = await made();
    const followed = await Followed.whole(path);
    followed.ship();
    copyFileSync(path, `${path}.new`);
    renameSync(`${path}.new`, path);
    expect(() => followed.database.poll())
      .to.throw(KeepError, 'replaced by another file')
      .that.includes({ code: 'replaced', endsEpoch: true });
    followed.close();
    await sqlite.program.close(path);
  });

  it('stays locked when somebody here opens and closes the same files', async () => {
    const path = await made();
    const followed = await Followed.whole(path);
    followed.ship();
    for (const end of ['', '-wal', '-shm']) closeSync(openSync(path + end, 'r+'));
    await insert(path);
    await sqlite.program.close(path);
    expect(existsSync(`${path}-wal`), 'the -wal is there').to.equal(true);
    expect(followed.ship()).to.equal(true);
    await followed.expectEqual(sqlite.program);
  });

  it('that is a copy of what the log has gives only what is new', async () => {
    const path = await made('insert into t (v) values (1)');
    const first = await Followed.whole(path);
    first.ship();
    first.close();
    await sqlite.program.close(path);
    const followed = await Followed.fresh(path);
    expect(followed.ship()).to.equal(false);
    await insert(path);
    expect(followed.ship()).to.equal(true);
    expect(followed.changes).to.equal(1);
    await followed.expectEqual(sqlite.program);
  });

  async function expectRefused(path: string, code: KeepErrorCode, words: string | RegExp): Promise<void> {
    const error: unknown = await WalReader.open(path, { is_logged: false, timeout_ms: 0 }).then(
      () => undefined,
      (reason: unknown) => reason,
    );
    expect(error).to.be.instanceOf(KeepError).that.includes({ code, endsEpoch: false });
    expect((error as KeepError).message).to.match(new RegExp(words));
  }

  it('is refused if it is none, or not yet', async () => {
    const path = sqlite.path();
    await expectRefused(path, 'missing', 'the file does not exist');
    await expectRefused(sqlite.folder, 'foreign', 'is a directory');
    writeFileSync(path, '');
    await expectRefused(path, 'empty', 'Wait until its program has created a table');
    writeFileSync(path, 'a text that is no database'.repeat(100));
    await expectRefused(path, 'foreign', 'is not a SQLite database');
    expect(existsSync(`${path}-shm`), 'there is a -shm').to.equal(false);
  });

  it('is refused if a program has it for itself, or writes in a rollback journal', async () => {
    const path = await made();
    const { program } = sqlite;
    await program.close(path);
    await program.runAll(path, 'pragma locking_mode=exclusive', 'insert into t (v) values (1)');
    await expectRefused(path, 'in-use', 'locking_mode=EXCLUSIVE');
    await program.close(path);
    await program.runAll(path, 'pragma journal_mode=delete', 'begin immediate');
    await expectRefused(path, 'in-use', 'journal_mode=WAL');
    await program.run(path, 'rollback');
    await program.close(path);
    writeFileSync(`${path}-journal`, Buffer.from('d9d505f920a163d7', 'hex'));
    await expectRefused(path, 'interrupted', 'Start the program once');
  });

  it('is refused as a copy of what the log has if a program has opened it', async () => {
    const path = await made();
    const error: unknown = await WalReader.open(path, { is_logged: true, timeout_ms: 0 }).then(
      () => undefined,
      (reason: unknown) => reason,
    );
    expect(error).to.be.instanceOf(KeepError).that.includes({ code: 'unsupported' });
    await sqlite.program.close(path);
  });
});

async function rejects(promise: Promise<unknown>, words: string): Promise<void> {
  const error = await promise.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  expect(error).to.be.instanceOf(Error);
  expect((error as Error).message).to.include(words);
}
