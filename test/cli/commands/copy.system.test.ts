import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import fs, {
  closeSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  truncateSync,
} from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { dirname, join } from 'node:path';
import { copyDatabase } from '../../../src/cli/commands/copy.js';
import { NODE_LOCK } from '../../../src/keep/fs/state-directory.js';
import { freshnessOf } from '../../../src/keep/program/files/freshness.js';
import { openLocked, rolePath, type Marker } from '../../../src/keep/program/locks/marker.js';
import { EVERY } from '../../support/depth.js';
import { writeMarker } from '../../keep/program/locks/write-marker.js';
import { useSqlite } from '../../keep/support.js';
import { paxosd, runToEnd } from '../../support/process.js';
import { needsPython } from '../../support/python.js';
import { useSystemFaults } from '../../support/system-faults.js';

const RUNNING: Marker = {
  journal: 'j',
  epoch: 1,
  entry: 1,
  state: 'running',
  is_only_copy: false,
  lock: 'program.lock',
  excluded: [[], []],
};

const DOTFILE_COMMIT = `import sqlite3, sys
db = sqlite3.connect('file:%s?vfs=unix-dotfile' % sys.argv[1], uri=True, isolation_level=None)
db.executescript('pragma locking_mode=exclusive; insert into t values (3)')
db.close()`;

/** Runs `commit` just before the first write of `copy` to `path`, or afterwards if there is no such write. */
async function interleave(path: string, copy: () => Promise<unknown>, commit: () => unknown): Promise<void> {
  const { writeSync } = fs;
  const { ino } = fs.statSync(path);
  const pending = [commit];
  const install = (write: unknown): void => {
    Object.assign(fs, { writeSync: write });
    syncBuiltinESMExports();
  };
  install((...args: Parameters<typeof writeSync>) => {
    if (fs.fstatSync(args[0]).ino === ino) pending.pop()?.();
    return writeSync(...args);
  });
  await copy().finally(() => install(writeSync));
  pending.pop()?.();
}

describe('paxosd copy of a replicated database', function () {
  this.timeout(120_000);
  needsPython();
  const sqlite = useSqlite();
  const useFaults = useSystemFaults();
  const locks: number[] = [];
  afterEach(() => locks.splice(0).forEach((lock) => closeSync(lock)));

  /** Creates a database in the directory of a primary. A crashed one has released its locks. */
  async function onPrimary(condition: 'running' | 'crashed'): Promise<{ path: string; role: string }> {
    const top = sqlite.path();
    const [path, state_path] = [join(top, 'data.db'), `${top}.paxosd`];
    for (const directory of [top, state_path]) mkdirSync(directory);
    await sqlite.program.runAll(path, 'pragma journal_mode=wal', 'create table t as select 1');
    writeMarker(rolePath(state_path), RUNNING);
    if (condition === 'running') {
      for (const name of [NODE_LOCK, RUNNING.lock]) locks.push(openLocked(join(state_path, name))!);
    }
    return { path, role: rolePath(state_path) };
  }

  /** Copies with each fault, and returns the number of successes. Each of them must have the table. */
  async function countCopies(path: string, stride = 1): Promise<number> {
    const faults = useFaults();
    let copies = 0;
    await faults.sweep(
      async (fault) => {
        const target = sqlite.path();
        faults.arm(fault);
        const [{ status }] = await Promise.allSettled([copyDatabase(path, target, false)]);
        faults.disarm();
        if (status === 'rejected') return;
        copies++;
        expect(await sqlite.program.run(target, 'select * from t')).to.deep.equal([[1]]);
        await sqlite.program.close(target);
      },
      { stride },
    );
    return copies;
  }

  it('needs --allow-stale on a crashed primary', async () => {
    const [{ path }, target] = [await onPrimary('crashed'), sqlite.path()];
    const refused = await runToEnd(paxosd('copy', path, target));
    expect([refused.code, existsSync(target)]).to.deep.equal([1, false]);
    expect(refused.stderr).to.include('--allow-stale');
    const allowed = await runToEnd(paxosd('copy', '--allow-stale', path, target));
    expect([allowed.code, existsSync(target)]).to.deep.equal([0, true]);
    expect(allowed.stderr).to.include('may be stale');
  });

  it('is discarded if the epoch changes meanwhile', async () => {
    const [{ path, role }, target] = [await onPrimary('running'), sqlite.path()];
    const copying = copyDatabase(path, target, false);
    writeMarker(role, { ...RUNNING, epoch: 2 });
    expect(await copying.catch(String)).to.include('changed during the copy');
    expect([target, `${target}.paxosd-part`].filter(existsSync)).to.deep.equal([]);
  });

  describe('with a connection that holds no lock on the database', () => {
    it('retains the WAL and its index after the program has closed another descriptor', async () => {
      const { path } = await onPrimary('running');
      // Closing any descriptor of a file releases all of the process's POSIX locks on it.
      const unlocked = `file:${path}?vfs=unix-none&immutable=1`;
      await sqlite.program.run(unlocked, 'select 1');
      await sqlite.program.close(unlocked);
      await copyDatabase(path, sqlite.path(), false);
      expect(readdirSync(dirname(path))).to.have.members(['data.db', 'data.db-shm', 'data.db-wal']);
    });

    it('loses no later commit of a program that uses dot-file locks', async () => {
      const path = join(dirname((await onPrimary('running')).path), 'dotfile.db');
      const program = sqlite.another();
      const uri = `file:${path}?vfs=unix-dotfile`;
      await program.runAll(uri, 'pragma locking_mode=exclusive', 'pragma journal_mode=wal');
      await program.run(uri, 'create table t as select 1');
      await copyDatabase(path, sqlite.path(), false);
      await program.run(uri, 'insert into t values (2)');
      await program.kill();
      expect(await sqlite.program.run(path, 'select * from t')).to.deep.equal([[1], [2]]);
    });

    it('overwrites no concurrent commit under dot-file locks, despite a leftover -shm file', async () => {
      const path = join(dirname((await onPrimary('running')).path), 'dotfile.db');
      const crashed = sqlite.another();
      await crashed.runAll(path, 'pragma journal_mode=wal', 'create table t as select 1');
      // The WAL then has only the page that the concurrent commit also changes.
      await crashed.runAll(path, 'pragma wal_checkpoint(truncate)', 'insert into t values (2)');
      await crashed.kill();
      expect(existsSync(`${path}-shm`)).to.equal(true);
      await interleave(
        path,
        () => copyDatabase(path, sqlite.path(), false),
        () => execFileSync('python3', ['-c', DOTFILE_COMMIT, path]),
      );
      expect(await sqlite.program.run(path, 'select * from t')).to.deep.equal([[1], [2], [3]]);
    });
  });

  describe('as the last connection', () => {
    /** Leaves the files as if the program had committed and closed the database during a copy. */
    async function withWal(condition: 'running' | 'crashed'): ReturnType<typeof onPrimary> {
      const database = await onPrimary(condition);
      await sqlite.program.close(database.path);
      const program = sqlite.another();
      await program.run(database.path, 'insert into t values (2)');
      await program.kill();
      return database;
    }

    async function expectUnchanged(path: string, act: () => Promise<unknown>): Promise<void> {
      const read = (): Buffer[] => [readFileSync(path), readFileSync(`${path}-wal`)];
      const before = read();
      await act();
      expect(read()).to.deep.equal(before);
    }

    it('leaves the database and its WAL unchanged, whether the copy succeeds or fails', async () => {
      for (const target of [sqlite.path(), join(sqlite.path(), 'missing', 'copy.db')]) {
        const { path } = await withWal('running');
        await expectUnchanged(path, () => Promise.allSettled([copyDatabase(path, target, false)]));
        expect(await sqlite.program.run(path, 'select * from t')).to.deep.equal([[1], [2]]);
      }
    });

    it('does not write a stale database', async () => {
      const { path } = await withWal('crashed');
      await expectUnchanged(path, () => copyDatabase(path, sqlite.path(), true));
    });

    it('does not write a database outside a replicated directory', async () => {
      const path = sqlite.path();
      const program = sqlite.another();
      await program.runAll(path, 'pragma journal_mode=wal', 'create table t as select 1');
      await program.kill();
      await expectUnchanged(path, () => copyDatabase(path, sqlite.path(), false));
    });

    it('does not write after its epoch', async () => {
      const { path, role } = await withWal('running');
      await expectUnchanged(path, () => {
        const copying = copyDatabase(path, sqlite.path(), false);
        writeMarker(role, { ...RUNNING, epoch: 2 });
        return copying.catch(String);
      });
    });

    async function duringCopy(path: string, act: () => void): Promise<void> {
      const target = sqlite.path();
      const copying = copyDatabase(path, target, false);
      // The copy runs in microtasks, and awaits its last check while the temporary file exists.
      for (let turn = 0; turn < 100 && !existsSync(`${target}.paxosd-part`); turn++) await Promise.resolve();
      expect(existsSync(`${target}.paxosd-part`)).to.equal(true);
      act();
      await copying;
    }

    it('does not apply the WAL to a file that has replaced the database', async () => {
      const [{ path }, imported] = [await withWal('running'), sqlite.path()];
      await sqlite.program.run(imported, 'create table other (v)');
      const contents = readFileSync(imported);
      await duringCopy(path, () => renameSync(imported, path));
      expect(readFileSync(path)).to.deep.equal(contents);
    });

    it('does not apply the WAL to a database that was emptied', async () => {
      const { path } = await withWal('running');
      await duringCopy(path, () => truncateSync(path));
      expect(await sqlite.program.run(path, 'select * from sqlite_master')).to.deep.equal([]);
    });
  });

  it('takes no replica for current, whichever system call fails', async () => {
    const { path, role } = await onPrimary('running');
    writeMarker(role, { ...RUNNING, state: 'replica' });
    const faults = useFaults();
    await faults.sweep(async (fault) => {
      faults.arm(fault);
      const freshness = await freshnessOf(path, 0).catch(() => undefined);
      faults.disarm();
      expect(freshness?.type).to.not.equal('current');
    });
  });

  it('is refused on a crashed primary, whichever system call fails', async () => {
    expect(await countCopies((await onPrimary('crashed')).path)).to.equal(0);
  });

  it('is correct on a running primary if it succeeds, whichever system call fails', async () => {
    expect(await countCopies((await onPrimary('running')).path, EVERY ? 1 : 7)).to.be.above(0);
  });
});
