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
import { ReplicatedDatabase, useSqlite } from './support.js';
import { needsPython } from '../support/python.js';

/** The size of each of the two header copies in a `-shm` file. */
const COPY_BYTES = 48;
const CHECKED_BYTES = 40;

describe('keep, the WAL reader', () => {
  needsPython();
  const sqlite = useSqlite();

  /** Creates a database in WAL mode, which the program keeps open. */
  async function createDatabase(...statements: readonly string[]): Promise<string> {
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

  it('returns the entire database first, then only the changes of each commit', async () => {
    const path = await createDatabase("insert into t values (1, 'old')");
    const replicated = await ReplicatedDatabase.initial(path);
    expect(replicated.ship()).to.equal(true);
    expect(replicated.ship()).to.equal(false);
    const { bytes } = replicated;
    await sqlite.program.run(path, "insert into t values (2, 'new')");
    expect(replicated.ship()).to.equal(true);
    expect(replicated.bytes - bytes).to.be.within(1, 200);
    await replicated.expectEqual(sqlite.program);
  });

  it('combines several commits into one changeset and returns none twice', async () => {
    const path = await createDatabase();
    const replicated = await ReplicatedDatabase.initial(path);
    replicated.ship();
    await insert(path, 5);
    const first = replicated.database.take();
    expect(replicated.database.poll()).to.equal(false);
    expect(replicated.database.take()).to.equal(undefined);
    await insert(path);
    expect(replicated.database.poll()).to.equal(true);
    const second = replicated.database.take();
    // Both changesets are in flight.
    for (const change of [first, second]) if (change !== undefined) replicated.apply(change);
    await replicated.expectEqual(sqlite.program);
  });

  it('reads a large transaction in steps, regardless of commits in between', async () => {
    const path = await createDatabase();
    const replicated = await ReplicatedDatabase.initial(path);
    replicated.ship();
    const { database } = replicated;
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
    expect(replicated.ship()).to.equal(true);

    // A reset of the WAL invalidates the frames read ahead.
    await sqlite.program.run(path, `${series} ${large}`);
    expect(database.poll() && database.readAhead()).to.equal(true);
    expect(replicated.ship()).to.equal(true);
    await replicated.shipWhile(sqlite.program.run(path, 'pragma wal_checkpoint(restart)'));
    await insert(path);
    expect(readAhead()).to.equal(0);
    expect(replicated.ship()).to.equal(true);
    await replicated.expectEqual(sqlite.program);
  });

  it('checkpoints a large transaction in steps, even if a small one follows immediately', async () => {
    const path = await createDatabase();
    const replicated = await ReplicatedDatabase.initial(path);
    replicated.ship();
    await sqlite.program.run(path, 'insert into t (v) values (zeroblob(60000000))');
    const large = replicated.database.take();
    await insert(path);
    if (large !== undefined) replicated.apply(large);
    // This call blocks the node, so it must copy only a part.
    expect(replicated.ship()).to.equal(true);
    expect(statSync(path).size).to.be.below(statSync(replicated.copy).size / 4);
    await replicated.expectEqual(sqlite.program);
  });

  it('keeps a changeset unchanged while later ones are taken', async () => {
    const path = await createDatabase();
    const replicated = await ReplicatedDatabase.initial(path);
    replicated.ship();
    const changes = [];
    for (const sql of [
      'insert into t (v) values (randomblob(2000000))',
      'update t set v = randomblob(2000000)',
    ]) {
      await sqlite.program.run(path, sql);
      changes.push(replicated.database.take() ?? expect.fail('no change'));
    }
    await sqlite.program.run(path, 'update t set v = v || 1');
    changes.push(replicated.database.take() ?? expect.fail('no change'));
    for (const change of changes) {
      expect([...change.parts]).to.have.length(change.chunk_count);
      replicated.apply(change);
    }
    await replicated.expectEqual(sqlite.program);
  });

  it('protects unreplicated frames from every checkpoint, the last close and a journal mode change', async () => {
    const path = await createDatabase();
    const replicated = await ReplicatedDatabase.initial(path);
    replicated.ship();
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
    expect(replicated.ship()).to.equal(true);
    await replicated.expectEqual(program);
  });

  it('allows a waiting checkpoint once all commits are replicated', async () => {
    const path = await createDatabase();
    const replicated = await ReplicatedDatabase.initial(path);
    replicated.ship();
    for (const mode of ['full', 'restart', 'truncate', 'full', 'truncate', 'restart']) {
      await insert(path, 3);
      const [row = []] = await replicated.shipWhile(
        sqlite.program.run(path, `pragma wal_checkpoint(${mode})`),
      );
      expect(row[0], `${mode} was busy`).to.equal(0);
      expect(row[1], `${mode} has copied all`).to.equal(row[2]);
    }
    await insert(path);
    await replicated.expectEqual(sqlite.program);
  });

  it('allows checkpoints while another connection writes continuously', async () => {
    const path = await createDatabase();
    const replicated = await ReplicatedDatabase.initial(path);
    replicated.ship();
    const writer = sqlite.another();
    let is_over = false;
    const write = async (): Promise<void> => {
      while (!is_over) await writer.run(path, 'insert into t (v) values (randomblob(100))');
    };
    const checkpoint = async (): Promise<void> => {
      for (const mode of ['full', 'restart', 'truncate', 'full', 'restart', 'truncate']) {
        const [row = []] = await sqlite.program.run(path, `pragma wal_checkpoint(${mode})`);
        expect(row[0], `${mode} was busy`).to.equal(0);
      }
      is_over = true;
    };
    await replicated.shipWhile(Promise.all([write(), checkpoint()]));
    await writer.close(path);
    await writer.kill();
    await replicated.expectEqual(sqlite.program);
  });

  it('checkpoints confirmed frames, so that the WAL is reset', async () => {
    const path = await createDatabase('create index i on t (v)', 'pragma wal_autocheckpoint=0');
    const replicated = await ReplicatedDatabase.initial(path);
    replicated.ship();
    for (let i = 0; i < 10; i++) {
      await insert(path, 50);
      replicated.ship();
    }
    // 500 transactions write at least 1,000 frames, because each changes the table and its index.
    expect(readFileSync(`${path}-wal`).length).to.be.below(800 * 4_096);
    await replicated.expectEqual(sqlite.program);
  });

  it('does not checkpoint past the snapshot of an open reader', async () => {
    const path = await createDatabase('pragma wal_autocheckpoint=0');
    const { program } = sqlite;
    const replicated = await ReplicatedDatabase.initial(path);
    await program.run(path, 'insert into t (v) select 0 from pragma_function_list limit 100');
    await program.run(path, 'insert into t (v) select randomblob(3000) from pragma_function_list limit 100');
    replicated.ship();
    const reader = sqlite.another();
    const total = 'select sum(v), count(*) from t where k <= 100';
    // A small cache makes the reader fetch each page again.
    await reader.runAll(path, 'pragma cache_size=1', 'begin');
    const seen = await reader.run(path, total);
    for (let i = 0; i < 6; i++) {
      await program.run(path, 'update t set v = v + 1 where k <= 100');
      await program.run(path, 'update t set v = randomblob(3000) where k > 100');
      replicated.ship();
    }
    await reader.run(path, 'select sum(length(v)) from t');
    expect(await reader.run(path, total)).to.deep.equal(seen);
    await reader.kill();
    await replicated.expectEqual(program);
  });

  it('sends full pages if another process may have checkpointed unread frames', async () => {
    const path = await createDatabase();
    const replicated = await ReplicatedDatabase.initial(path);
    replicated.ship();
    await replicated.shipWhile(sqlite.program.run(path, 'pragma wal_checkpoint(truncate)'));
    const isKnown = async (): Promise<boolean[]> => {
      await insert(path);
      const change = replicated.database.take();
      const known = [...(change?.pages ?? [])].map(({ before }) => before !== undefined);
      if (change !== undefined) replicated.apply(change);
      return known;
    };
    expect(await isKnown()).to.deep.equal([true]);
    await replicated.shipWhile(sqlite.program.run(path, 'pragma wal_checkpoint(truncate)'));
    // Simulates a checkpoint that has started to copy 255 frames.
    const shm = openSync(`${path}-shm`, 'r+');
    writeSync(shm, Buffer.from([255, 0, 0, 0]), 0, 4, 128);
    closeSync(shm);
    expect(await isKnown()).to.deep.equal([false]);
    await replicated.expectEqual(sqlite.program);
  });

  it('lets the WAL be reset although a changeset is always in flight', async () => {
    const path = sqlite.path();
    const { program } = sqlite;
    await program.runAll(
      path,
      'pragma page_size=512',
      'pragma journal_mode=wal',
      'pragma wal_autocheckpoint=0',
    );
    await program.run(path, 'create table t (k integer primary key, v)');
    const replicated = await ReplicatedDatabase.initial(path);
    replicated.ship();
    let last: Changeset | undefined;
    for (let i = 0; i < 60; i++) {
      await program.run(path, 'insert into t (v) select randomblob(400) from pragma_function_list limit 100');
      const next = replicated.database.take();
      if (last !== undefined) replicated.apply(last);
      last = next;
    }
    if (last !== undefined) replicated.apply(last);
    // 60 transactions write more than 6,000 frames.
    expect(readFileSync(`${path}-wal`).length).to.be.below(5_000 * 536);
    await replicated.expectEqual(program);
  });

  it('switches a database from a rollback journal to WAL mode while the program has it open', async () => {
    const path = sqlite.path();
    const { program } = sqlite;
    await program.runAll(path, 'create table t (k integer primary key, v)', 'insert into t (v) values (1)');
    const replicated = await ReplicatedDatabase.initial(path);
    replicated.ship();
    await program.run(path, 'insert into t (v) values (2)');
    expect(await program.run(path, 'pragma journal_mode')).to.deep.equal([['wal']]);
    expect(replicated.ship()).to.equal(true);
    await replicated.expectEqual(program);
  });

  it('repairs the wal-index header and replicates the commit if a writer died between its two copies', async () => {
    const path = await createDatabase();
    const replicated = await ReplicatedDatabase.initial(path);
    replicated.ship();
    for (const copy of [0, COPY_BYTES]) {
      await insert(path);
      const shm = openSync(`${path}-shm`, 'r+');
      writeSync(shm, Buffer.alloc(20, 7), 0, 20, copy + 4);
      closeSync(shm);
      expect(replicated.ship()).to.equal(true);
      await eventually('two equal copies', () => {
        const bytes = readFileSync(`${path}-shm`);
        const [first, second] = [bytes.subarray(0, COPY_BYTES), bytes.subarray(COPY_BYTES, 2 * COPY_BYTES)];
        return first.equals(second) || undefined;
      });
    }
    await insert(path);
    expect(replicated.ship()).to.equal(true);
    await replicated.expectEqual(sqlite.program);
  });

  it('ends the epoch if a commit was missed', async () => {
    const path = await createDatabase();
    const replicated = await ReplicatedDatabase.initial(path);
    replicated.ship();
    await insert(path);
    const bytes = readFileSync(`${path}-shm`).subarray(0, COPY_BYTES);
    // Simulates a WAL reset after commits that were never read.
    bytes.writeUInt32LE(bytes.readUInt32LE(8) + 2, 8);
    bytes.writeUInt32LE(0, 16);
    bytes.writeUInt32LE(bytes.readUInt32LE(32) + 1, 32);
    for (const [i, sum] of sumsOf(bytes.subarray(0, CHECKED_BYTES)).entries())
      bytes.writeUInt32LE(sum, CHECKED_BYTES + 4 * i);
    const shm = openSync(`${path}-shm`, 'r+');
    writeSync(shm, bytes, 0, COPY_BYTES, 0);
    closeSync(shm);
    expect(replicated.database.poll()).to.equal(true);
    for (const use of [() => replicated.database.take(), () => replicated.database.poll()]) {
      expect(use)
        .to.throw(KeepError, 'were overwritten before they were read')
        .that.includes({ code: 'missed', endsEpoch: true });
    }
    replicated.close();
    await sqlite.program.close(path);
  });

  it('ends the epoch if the database file is replaced', async () => {
    const path = await createDatabase();
    const replicated = await ReplicatedDatabase.initial(path);
    replicated.ship();
    copyFileSync(path, `${path}.new`);
    renameSync(`${path}.new`, path);
    expect(() => replicated.database.poll())
      .to.throw(KeepError, 'replaced by another file')
      .that.includes({ code: 'replaced', endsEpoch: true });
    replicated.close();
    await sqlite.program.close(path);
  });

  it('retains its locks when this process opens and closes the same files', async () => {
    const path = await createDatabase();
    const replicated = await ReplicatedDatabase.initial(path);
    replicated.ship();
    for (const end of ['', '-wal', '-shm']) closeSync(openSync(path + end, 'r+'));
    await insert(path);
    await sqlite.program.close(path);
    expect(existsSync(`${path}-wal`), 'the WAL exists').to.equal(true);
    expect(replicated.ship()).to.equal(true);
    await replicated.expectEqual(sqlite.program);
  });

  it('returns only new commits for a checkout of the replica', async () => {
    const path = await createDatabase('insert into t (v) values (1)');
    const first = await ReplicatedDatabase.initial(path);
    first.ship();
    first.close();
    await sqlite.program.close(path);
    const replicated = await ReplicatedDatabase.fresh(path);
    expect(replicated.ship()).to.equal(false);
    await insert(path);
    expect(replicated.ship()).to.equal(true);
    expect(replicated.changes).to.equal(1);
    await replicated.expectEqual(sqlite.program);
  });

  async function expectRefused(path: string, code: KeepErrorCode, text: string | RegExp): Promise<void> {
    const error: unknown = await WalReader.open(path, { is_logged: false, timeout_ms: 0 }).then(
      () => undefined,
      (reason: unknown) => reason,
    );
    expect(error).to.be.instanceOf(KeepError).that.includes({ code, endsEpoch: false });
    expect((error as KeepError).message).to.match(new RegExp(text));
  }

  it('rejects a missing file, a directory, an empty file and a file that is not a database', async () => {
    const path = sqlite.path();
    await expectRefused(path, 'missing', 'the file does not exist');
    await expectRefused(sqlite.directory, 'foreign', 'is a directory');
    writeFileSync(path, '');
    await expectRefused(path, 'empty', 'Wait until its program has created a table');
    writeFileSync(path, 'a text that is no database'.repeat(100));
    await expectRefused(path, 'foreign', 'is not a SQLite database');
    expect(existsSync(`${path}-shm`), 'a -shm file was created').to.equal(false);
  });

  it('rejects a database with an exclusive lock, an open rollback transaction or a hot journal', async () => {
    const path = await createDatabase();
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

  it('rejects a checkout of the replica that a program has already opened', async () => {
    const path = await createDatabase();
    const error: unknown = await WalReader.open(path, { is_logged: true, timeout_ms: 0 }).then(
      () => undefined,
      (reason: unknown) => reason,
    );
    expect(error).to.be.instanceOf(KeepError).that.includes({ code: 'unsupported' });
    await sqlite.program.close(path);
  });
});

async function rejects(promise: Promise<unknown>, text: string): Promise<void> {
  const error = await promise.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  expect(error).to.be.instanceOf(Error);
  expect((error as Error).message).to.include(text);
}
