import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import {
  appendFileSync,
  chownSync,
  closeSync,
  copyFileSync,
  existsSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { describeError } from '../../../src/common/errors.js';
import { libc } from '../../../src/common/linux.js';
import { F_SETLEASE } from '../../../src/keep/fs/file-system.js';
import { eventually } from '../../support/process.js';
import { needsPython } from '../../support/python.js';
import { itUnless, lacksPrograms } from '../../support/skipping.js';
import { query } from './databases.js';
import { useSqlite, type SqlProgram } from '../support.js';
import { usePair, type Machine, type Pair } from './support.js';

const failureOf = (work: Promise<unknown>): Promise<string> => work.then(() => 'no failure', describeError);

const notesOn = async ({ service }: Machine): Promise<readonly string[]> =>
  (await service.status({ pids: [], entry: 0 })).in_use;

/** Restarts the replica process, which ends all its locks. */
async function restart(pair: Pair, machine: Machine): Promise<void> {
  await machine.service.release();
  machine.start();
  for (const [entry, value] of pair.log.entries()) machine.replica.handle(value, 1, entry);
}

/** Makes every request for a lease fail, as on a file system without leases. */
function useNoLeases(): void {
  const { fcntl } = libc;
  beforeEach(() => {
    libc.fcntl = (fd, command, argument) => {
      if (command === F_SETLEASE) throw Object.assign(new Error('EINVAL'), { code: 'EINVAL' });
      return fcntl(fd, command, argument);
    };
  });
  afterEach(() => {
    libc.fcntl = fcntl;
  });
}

describe('keep, a database that another process has open', function () {
  needsPython();
  this.timeout(60_000);
  const [sqlite, newPair] = [useSqlite(), usePair()];
  const databaseOn = (machine: Machine): string => machine.at('app.db');
  const setAsideOn = ({ state }: Machine): string => join(state, 'before-1/app.db');

  /** Returns a pair whose database has the row 0 on both machines. */
  async function started(journal_mode: string, ignore: string[] = []): Promise<Pair> {
    const pair = newPair();
    for (const machine of pair.machines) machine.ignore = ignore;
    const path = databaseOn(pair.primary);
    await sqlite.program.runAll(path, `pragma journal_mode=${journal_mode}`, 'create table t (v)');
    await sqlite.program.close(path);
    await pair.promote();
    await insert(pair, 0);
    await pair.replica.follow();
    return pair;
  }

  /** Returns a pair whose program keeps its connection, so that the WAL has commits on both machines. */
  async function startedWithWal(): Promise<Pair> {
    const pair = await started('wal');
    await sqlite.program.run(databaseOn(pair.primary), 'insert into t values (1)');
    await pair.cut();
    await pair.replica.follow();
    return pair;
  }

  /** The program's write, with a connection per request. */
  async function insert(pair: Pair, value: number): Promise<void> {
    const path = databaseOn(pair.primary);
    await sqlite.program.run(path, `insert into t values (${value})`, { timeout_s: 0 });
    await sqlite.program.close(path);
    await pair.cut();
  }

  async function openShell(machine: Machine, ...statements: string[]): Promise<SqlProgram> {
    const shell = sqlite.another();
    for (const sql of [...statements, 'select * from t']) {
      await shell.run(databaseOn(machine), sql, { timeout_s: 0 });
    }
    return shell;
  }

  /** The shell tries to write and exits, while the program has committed one row and is committing another. */
  async function expectHarmless(pair: Pair, shell: SqlProgram, rows: number[]): Promise<void> {
    const path = databaseOn(pair.primary);
    await sqlite.program.run(path, 'insert into t values (8)', { timeout_s: 0 });
    await sqlite.program.runAll(path, 'pragma synchronous=off', 'begin', 'insert into t values (9)');
    const write = shell.run(path, "insert into t values ('by hand')");
    expect(await failureOf(write)).to.include('database is locked');
    await shell.close(path);
    await sqlite.program.run(path, 'commit');
    await pair.cut();
    await pair.replica.follow();
    const found = await query(sqlite.program, pair, databaseOn(pair.replica), 'select v from t');
    expect(found).to.deep.equal([...rows, 8, 9]);
    await sqlite.program.close(path);
  }

  for (const journal_mode of ['wal', 'delete']) {
    describe(`with journal_mode=${journal_mode}`, () => {
      it('is promoted beside a shell that was opened on the replica', async () => {
        const pair = await started(journal_mode);
        const shell = await openShell(pair.replica);
        await insert(pair, 1);
        await pair.promote(pair.replica);
        await expectHarmless(pair, shell, [0, 1]);
      });

      it('is promoted beside a read transaction, although the database has not changed', async () => {
        const pair = await started(journal_mode);
        await openShell(pair.replica, 'begin');
        await pair.promote(pair.replica);
        await insert(pair, 1);
        await pair.replica.follow();
        const found = await query(sqlite.program, pair, databaseOn(pair.replica), 'select v from t');
        expect(found).to.deep.equal([0, 1]);
      });

      it('returns to a former primary whose shell has outlived a restart of the node', async () => {
        const pair = await started(journal_mode);
        const [first, second] = pair.machines;
        const shell = await openShell(first);
        await pair.cut();
        await pair.promote(second);
        await insert(pair, 1);
        await first.follow();
        await restart(pair, first);
        await pair.promote(first);
        await expectHarmless(pair, shell, [0, 1]);
      });

      it('reports the shell, and frees the old file when it has exited', async () => {
        const pair = await started(journal_mode);
        const { replica } = pair;
        const shell = await openShell(replica);
        await replica.follow();
        expect((await notesOn(replica)).join()).to.match(/^process \d+ has an outdated copy of \S+\.db open/);
        await shell.kill();
        expect(await notesOn(replica)).to.deep.equal([]);
        expect(readdirSync(join(replica.state, 'retired'))).to.deep.equal([]);
      });
    });
  }

  for (const state of ['running', 'stopped']) {
    it(`sets a commit in the WAL of a ${state} replica aside with its database`, async () => {
      const pair = await started('wal');
      const { replica } = pair;
      if (state === 'stopped') await replica.service.release();
      const shell = await openShell(replica, "insert into t values ('by hand')");
      await shell.kill();
      await insert(pair, 1);
      if (state === 'stopped') await restart(pair, replica);
      await replica.follow();
      const rowsOf = (path: string): Promise<unknown[]> =>
        query(sqlite.program, pair, path, 'select v from t');
      expect(await rowsOf(setAsideOn(replica))).to.deep.equal([0, 'by hand']);
      expect(await rowsOf(databaseOn(replica))).to.deep.equal([0, 1]);
    });

    it(`locks a database that was deleted under a shell on a ${state} replica`, async () => {
      const pair = await started('wal');
      const { replica } = pair;
      if (state === 'stopped') await replica.service.release();
      const shell = sqlite.another();
      // This opens the file, but neither locks nor reads it.
      await shell.run(databaseOn(replica), 'pragma busy_timeout', { timeout_s: 0 });
      rmSync(databaseOn(replica));
      await pair.promote(replica);
      await expectHarmless(pair, shell, [0]);
    });
  }

  it(`sets a user's database aside without the replicated WAL`, async () => {
    const pair = await startedWithWal();
    const own = join(pair.top, 'own.db');
    await sqlite.program.runAll(own, 'create table t (v)', "insert into t values ('own')");
    await sqlite.program.close(own);
    copyFileSync(own, databaseOn(pair.replica));
    await pair.replica.follow();
    expect(await query(sqlite.program, pair, setAsideOn(pair.replica), 'select v from t')).to.deep.equal([
      'own',
    ]);
  });

  it(`sets nothing aside if a reader has only changed the ctime of the WAL`, async () => {
    const pair = await startedWithWal();
    const wal = `${databaseOn(pair.replica)}-wal`;
    const { uid, gid } = statSync(wal);
    chownSync(wal, uid, gid);
    await sqlite.program.run(databaseOn(pair.primary), 'insert into t values (2)');
    await pair.cut();
    await pair.replica.follow();
    expect(pair.replica.logged.join()).not.to.include('keep-aside');
  });

  it(`retains the output of a command that has so far only truncated the database`, async () => {
    const pair = await started('delete');
    const { replica } = pair;
    const command = spawn('sh', ['-c', 'cat > "$0"', databaseOn(replica)], { timeout: 30_000 });
    await eventually(
      'the truncation',
      () => existsSync(setAsideOn(replica)) || statSync(databaseOn(replica)).size === 0 || undefined,
    );
    await replica.follow();
    command.stdin.end('the only copy');
    await once(command, 'exit');
    expect(readFileSync(setAsideOn(replica), 'utf8')).to.equal('the only copy');
  });

  it(`refuses the promotion only while a write transaction is open`, async () => {
    const pair = await started('delete');
    const { replica } = pair;
    const shell = await openShell(replica, 'begin immediate');
    expect(await failureOf(replica.follow())).to.match(/open in process \d+, and .* write transaction/);
    await shell.run(databaseOn(replica), 'rollback');
    await pair.promote(replica);
    await expectHarmless(pair, shell, [0]);
  });

  describe(`without leases`, () => {
    useNoLeases();

    it('finds a connection by its locks, and warns', async () => {
      const pair = await started('wal');
      const shell = await openShell(pair.replica);
      await insert(pair, 1);
      await pair.promote(pair.replica);
      expect(pair.primary.logged.join()).to.include('keep-in-use: cannot take a lease');
      await expectHarmless(pair, shell, [0, 1]);
    });
  });

  describe('with a commit in the WAL of a replica, and --keep DIR', () => {
    const rowsIn = (pair: Pair, place: string): Promise<unknown[]> =>
      query(sqlite.program, pair, join(pair.replica.state, place, 'app.db'), 'select v from t');

    it('sets both files aside together if the primary replaces the database', async () => {
      const pair = await startedWithWal();
      const { primary, replica } = pair;
      await replica.service.release();
      await (await openShell(replica, "insert into t values ('by hand')")).kill();
      await sqlite.program.close(databaseOn(primary));
      copyFileSync(databaseOn(primary), primary.at('new'));
      renameSync(primary.at('new'), databaseOn(primary));
      await pair.cut();
      await restart(pair, replica);
      await replica.follow();
      expect(await rowsIn(pair, 'before-1')).to.deep.equal([0, 1, 'by hand']);
    });

    it('sets both files aside together if an earlier WAL has taken the name', async () => {
      const pair = await started('wal');
      const { replica } = pair;
      writeFileSync(`${databaseOn(replica)}-wal`, '');
      await replica.follow();
      await (await openShell(replica, "insert into t values ('by hand')")).kill();
      await replica.follow();
      expect(await rowsIn(pair, 'before-2')).to.deep.equal([0, 'by hand']);
    });

    it('does not take the fchown of a reader on a stopped node for a commit', async () => {
      const pair = await startedWithWal();
      const { replica } = pair;
      await replica.service.release();
      const wal = `${databaseOn(replica)}-wal`;
      chownSync(wal, statSync(wal).uid, statSync(wal).gid);
      await sqlite.program.run(databaseOn(pair.primary), 'insert into t values (2)');
      await pair.cut();
      await restart(pair, replica);
      await replica.follow();
      expect(existsSync(setAsideOn(replica))).to.equal(false);
    });
  });

  it('deletes a WAL that the primary has deleted, although a reader has changed its ctime', async () => {
    const pair = await startedWithWal();
    const wal = `${databaseOn(pair.replica)}-wal`;
    await sqlite.program.close(databaseOn(pair.primary));
    chownSync(wal, statSync(wal).uid, statSync(wal).gid);
    await pair.cut();
    await pair.replica.follow();
    expect(existsSync(wal)).to.equal(false);
    expect(pair.replica.logged.join()).not.to.include('keep-aside');
  });

  it('is promoted beside a process that writes to an ignored database that was deleted', async () => {
    const pair = await started('wal', ['cache.db*']);
    const cache = pair.replica.at('cache.db');
    await pair.replica.service.release();
    await sqlite.another().runAll(cache, 'create table t (v)', 'begin exclusive');
    rmSync(cache);
    await pair.promote(pair.replica);
    expect(await notesOn(pair.primary)).to.deep.equal([]);
  });

  it('separates the shell from a wal-index that is ignored', async () => {
    const pair = await started('wal', ['*-shm']);
    const shell = await openShell(pair.replica);
    await insert(pair, 1);
    await pair.promote(pair.replica);
    await expectHarmless(pair, shell, [0, 1]);
  });
});

describe('keep, a file that another process has open on a replica', function () {
  this.timeout(60_000);
  const newPair = usePair();

  async function started(contents: Buffer | string): Promise<Pair> {
    const pair = newPair();
    writeFileSync(pair.primary.at('data'), contents);
    await pair.promote();
    await pair.replicated();
    return pair;
  }

  it('is not changed under a reader, and is updated in place once the reader has left', async () => {
    const pair = await started('a');
    const { primary, replica } = pair;
    const { ino } = statSync(replica.at('data'));
    const reader = openSync(replica.at('data'), 'r');
    appendFileSync(primary.at('data'), 'b');
    writeFileSync(primary.at('later'), 'x');
    await pair.cut();
    const sizeOf = (name: string): number | undefined =>
      statSync(replica.at(name), { throwIfNoEntry: false })?.size;
    await eventually('a pass', () => sizeOf('later') === 1 || undefined);
    expect(sizeOf('data')).to.equal(1);
    closeSync(reader);
    await eventually('the update', () => sizeOf('data') === 2 || undefined);
    expect(statSync(replica.at('data')).ino).to.equal(ino);
  });

  it('does not take a write during its own update for replicated data', async () => {
    const contents = randomBytes(1 << 20);
    const pair = await started(contents);
    const { primary, replica } = pair;
    const writer = openSync(replica.at('data'), 'r+');
    appendFileSync(primary.at('data'), 'end');
    await pair.cut();
    // The checkout reads the store after it has checked the file's stamp, and before it takes the new one.
    const { contents: store } = replica.replica.store;
    const read = store.read.bind(store);
    store.read = (...args) => {
      writeSync(writer, 'foreign', 0);
      return read(...args);
    };
    await replica.follow();
    store.read = read;
    closeSync(writer);
    expect(readFileSync(replica.at('data')).equals(readFileSync(primary.at('data')))).to.equal(true);
  });

  for (const call of ['flock', 'lockf']) {
    itUnless(lacksPrograms('python3'))(
      `is promoted beside a reader with a shared lock from ${call}`,
      async () => {
        const pair = await started('a');
        const path = pair.replica.at('data');
        const { ino } = statSync(path);
        const script = `import fcntl, sys; f = open(sys.argv[1]); fcntl.${call}(f, fcntl.LOCK_SH); print(flush=True); input()`;
        const reader = spawn('python3', ['-c', script, path]);
        try {
          await once(reader.stdout, 'data');
          await pair.promote(pair.replica);
          expect(statSync(path).ino).to.not.equal(ino);
        } finally {
          reader.kill();
        }
      },
    );
  }

  it('is retained if that process writes to it after its replacement', async () => {
    const pair = await started('a');
    const { replica } = pair;
    const writer = openSync(replica.at('data'), 'a');
    await pair.promote(replica);
    writeSync(writer, ' and more');
    closeSync(writer);
    expect(await notesOn(replica)).to.deep.equal([]);
    expect(readFileSync(replica.at('data'), 'utf8')).to.equal('a');
    expect(Object.values(replica.displaced('unreplicated'))).to.deep.equal(['a and more']);
  });

  it('gives the files of LMDB new inodes together', async () => {
    const pair = newPair();
    const { primary, replica } = pair;
    writeFileSync(primary.at('data.mdb'), 'pages');
    await pair.promote();
    await pair.replicated();
    writeFileSync(replica.at('lock.mdb'), Buffer.from('dec0efbe', 'hex'));
    const fds = [openSync(replica.at('lock.mdb'), 'r+'), openSync(replica.at('data.mdb'), 'r')];
    const { ino } = statSync(replica.at('data.mdb'));
    await pair.promote(replica);
    expect(existsSync(replica.at('lock.mdb'))).to.equal(false);
    expect(statSync(replica.at('data.mdb')).ino).to.not.equal(ino);
    for (const fd of fds) closeSync(fd);
  });

  it('is promoted beside a reader that opens each replacement at once', async () => {
    const pair = await started(randomBytes(24 << 20));
    const { primary, replica } = pair;
    const tail = spawn('tail', ['-F', '-c', '1', replica.at('data')], {
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    try {
      await once(tail.stdout, 'data');
      appendFileSync(primary.at('data'), 'end');
      await pair.cut();
      await pair.promote(replica);
      expect(readFileSync(replica.at('data')).equals(readFileSync(primary.at('data')))).to.equal(true);
    } finally {
      tail.kill();
    }
  });
});
