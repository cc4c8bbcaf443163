import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { replicaPath, Replica } from '../../src/keep/replica/replica.js';
import { ChangeCapture, type ChangeCaptureOptions } from '../../src/keep/primary/capture.js';
import { formatPromotion, formatChunk } from '../../src/keep/common/log-entries.js';
import { WorkingFiles } from '../../src/keep/program/working-files.js';
import { needsPython } from '../support/python.js';
import { useSqlite } from './support.js';
import { setAsidePaths } from '../../src/keep/program/set-aside.js';
import { execFileSync } from 'node:child_process';

const SESSION = 7;
const COMMITS = 20;

function captureOf(paths: readonly string[], options: Partial<ChangeCaptureOptions> = {}): ChangeCapture {
  const ignore = (): undefined => undefined;
  return new ChangeCapture({
    paths,
    log: ignore,
    replicaOf: () => '',
    findStray: ignore,
    mayHaveOpen: () => false,
    onAttached: ignore,
    onLost: ignore,
    ...options,
  });
}

describe('keep, a program with several databases', function () {
  needsPython();
  this.timeout(60_000);
  const sqlite = useSqlite();

  it('replicates a consistent state across the databases, also after an epoch change', async () => {
    const { program } = sqlite;
    const kept = join(sqlite.directory, 'kept');
    const copy = new Replica(kept);
    const paths = [sqlite.path(), sqlite.path(), sqlite.path()] as const;
    const files = new WorkingFiles({ paths, replica_dir: kept, isOwn: () => true, log: () => undefined });
    let epoch = 0;
    let no = 0;
    const next = (): ChangeCapture => {
      no = 0;
      const hold = formatPromotion({ epoch: ++epoch, node: 1, session: SESSION, files: paths.length });
      expect(copy.handle(hold, SESSION, 0)).to.equal(`{"counts":${epoch}}`);
      const lost = (): never => expect.fail('lost track');
      return captureOf(paths, { onLost: lost });
    };
    const ship = async (databases: ChangeCapture): Promise<void> => {
      const count = Number(await databases.poll());
      for (let i = 0; i < count; i++) {
        const part = databases.part(i) ?? expect.fail('no part');
        const value = formatChunk({ epoch, no: ++no, is_last: i === count - 1, ...part });
        expect(copy.handle(value, SESSION, 0)).to.equal(`{"counts":${epoch}}`);
      }
      if (count === 0) return;
      databases.confirm();
    };
    const reader = sqlite.another();
    const last = async (number: number): Promise<number> => {
      const path = `file:${replicaPath(kept, number)}?immutable=1`;
      const [row = []] = await reader.run(path, 'select max(n) from t');
      await reader.close(path);
      return Number(row[0]);
    };

    // The third database does not exist yet.
    for (const path of paths.slice(0, 2)) await program.run(path, 'create table t (n)');
    let databases = next();
    await ship(databases);
    let n = 0;
    const write = async (): Promise<void> => {
      for (const path of paths.slice(0, 2)) await program.run(path, `insert into t values (${n})`);
    };
    const writing = (async () => {
      while (n++ < COMMITS) await write();
    })();
    while (n <= COMMITS) {
      await ship(databases);
      const [first, second] = [await last(0), await last(1)];
      expect(first, 'the first database is written before the second').to.be.within(second, second + 1);
    }
    await writing;
    await ship(databases);
    expect([await last(0), await last(1)]).to.deep.equal([COMMITS, COMMITS]);
    databases.close();
    for (const path of paths.slice(0, 2)) await program.close(path);

    databases = next();
    expect(await files.replace(epoch)).to.equal(true);
    expect(paths.flatMap(setAsidePaths)).to.deep.equal([]);
    await databases.follow();
    await program.run(paths[1], 'insert into t values (1000)');
    await program.run(paths[2], 'create table t as select 2000 n');
    await ship(databases);
    expect([await last(0), await last(1), await last(2)]).to.deep.equal([COMMITS, 1000, 2000]);
    databases.close();
  });

  it('counts a database that appears after a poll as a new commit', async () => {
    const paths = [sqlite.path(), sqlite.path()] as const;
    await sqlite.program.runAll(paths[0], 'pragma journal_mode=wal', 'create table t (n)');
    const capture = captureOf(paths);
    await capture.poll();
    capture.confirm();
    expect(capture.is_latest).to.equal(true);
    await sqlite.program.run(paths[1], 'create table t (n)');
    expect(capture.is_latest).to.equal(false);
    capture.close();
  });

  it('detects a commit that bypasses the wal-index after overlapping commands have used it', async () => {
    const path = sqlite.path();
    await sqlite.program.runAll(path, 'pragma journal_mode=wal', 'create table t (n)');
    const errors: string[] = [];
    const capture = captureOf([path], { log: (_level, _code, text) => errors.push(text) });
    const command = async (): Promise<void> => {
      capture.beginCommand();
      await sqlite.program.run(path, 'insert into t values (1)');
      await capture.poll();
      capture.confirm();
    };
    await capture.poll();
    capture.confirm();
    await capture.endCommand(() => false);
    await command();
    await command();
    await capture.endCommand(() => false);
    await command();
    await capture.endCommand(() => false);
    await sqlite.program.close(path);
    await capture.endCommand(() => false);
    const unlocked = `file:${path}?vfs=unix-none`;
    await sqlite.another().runAll(unlocked, 'pragma locking_mode=exclusive', 'insert into t values (2)');
    expect(await capture.poll()).to.equal(undefined);
    expect(errors.join()).to.include('missing from the -shm file');
    capture.close();
  });

  describe('after a command', () => {
    /** Returns the capture of an imported database at the program's first start, and a command's start. */
    async function inCommand(more: readonly string[], options: Partial<ChangeCaptureOptions> = {}) {
      const path = sqlite.path();
      await sqlite.program.runAll(path, 'pragma journal_mode=wal', 'create table t (n)');
      const capture = captureOf([path, ...more], options);
      await capture.poll();
      capture.confirm();
      await sqlite.program.close(path);
      await capture.endCommand(() => false);
      capture.beginCommand();
      return { path, wal: `${path}-wal`, capture };
    }

    it("does not count an imported WAL as the program's", async () => {
      const { wal, capture } = await inCommand([]);
      expect([existsSync(wal), capture.is_all_opened]).to.deep.equal([false, false]);
      capture.close();
    });

    it('keeps a WAL that the program has open without a lock', async () => {
      let is_open = false;
      const { wal, capture } = await inCommand([], { mayHaveOpen: () => is_open });
      writeFileSync(wal, '');
      is_open = true;
      await capture.endCommand(() => false);
      expect(existsSync(wal)).to.equal(true);
      capture.close();
    });

    it('ends the epoch if the command has left a commit that bypasses the wal-index', async () => {
      const { path, capture } = await inCommand([]);
      const unlocked = `file:${path}?vfs=unix-none`;
      await sqlite.another().runAll(unlocked, 'pragma locking_mode=exclusive', 'insert into t values (1)');
      await capture.endCommand(() => false);
      expect(await capture.poll()).to.equal(undefined);
      capture.close();
    });

    it('removes the WAL also if the command has created another database', async () => {
      const second = sqlite.path();
      const { path, wal, capture } = await inCommand([second]);
      await sqlite.program.run(path, 'insert into t values (1)');
      await sqlite.program.run(second, 'create table t (n)');
      for (const one of [path, second]) await sqlite.program.close(one);
      expect(await capture.poll('later')).to.equal('blocked');
      const ended = capture.endCommand(() => false);
      expect(await capture.poll('later')).to.equal(2);
      capture.confirm();
      await ended;
      expect(existsSync(wal)).to.equal(false);
      capture.close();
    });
  });

  it('includes the earlier commit if the program commits to both between two samples', async () => {
    const paths = [sqlite.path(), sqlite.path()] as const;
    for (const path of paths)
      await sqlite.program.runAll(path, 'pragma journal_mode=wal', 'create table t (n)');
    const capture = captureOf(paths);
    await capture.poll();
    capture.confirm();
    const second = capture.readers[1]!;
    const poll = second.poll.bind(second);
    second.poll = () => {
      second.poll = poll;
      const code =
        'import sqlite3, sys\nfor p in sys.argv[1:]: sqlite3.connect(p, isolation_level=None).execute("insert into t values (1)")';
      execFileSync('python3', ['-c', code, ...paths]);
      return poll();
    };
    expect(await capture.poll()).to.equal(2);
    expect([capture.part(0)?.file, capture.part(1)?.file]).to.deep.equal([0, 1]);
    capture.close();
  });

  it('is blocked, and does not wait, while a migration holds the lock of a new database', async () => {
    const path = sqlite.path();
    await sqlite.program.runAll(path, 'create table t (n)', 'begin immediate', 'insert into t values (1)');
    const capture = captureOf([path]);
    expect([await capture.poll(), capture.is_latest]).to.deep.equal(['blocked', false]);
    await sqlite.program.run(path, 'commit');
    expect(await capture.poll('later')).to.equal('blocked');
    expect(await sqlite.program.run(path, 'pragma journal_mode')).to.deep.equal([['delete']]);
    expect(await capture.poll()).to.equal(1);
    capture.close();
  });
});
