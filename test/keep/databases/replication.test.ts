import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import {
  chmodSync,
  chownSync,
  copyFileSync,
  existsSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { describeError } from '../../../src/common/errors.js';
import { formatChunk, formatPromotion, MAX_FILES } from '../../../src/keep/common/log-entries.js';
import { runSliced } from '../../../src/keep/common/work.js';
import { extractDatabase } from '../../../src/keep/databases/extract-database.js';
import { LONG_WAL_BYTES } from '../../../src/keep/databases/pinned-database.js';
import { contentPath } from '../../../src/keep/store/contents.js';
import { inodeOfDatabase } from '../../../src/keep/store/database-layout.js';
import { ROOT } from '../../../src/keep/store/inode-table.js';
import { OWNERS_FORMAT } from '../../../src/core/types/configuration.js';
import { needsPython } from '../../support/python.js';
import { usePair, type Machine, type Pair } from '../directory/support.js';
import { encodeChangeset } from '../legacy/encoder.js';
import { crashInCommit, useSqlite } from '../support.js';
import { databaseOf, promote, query, withDatabases } from './support.js';
import { MAX_SET_ASIDE } from '../../../src/keep/common/reserved-names.js';
import { lacksUserSwitch, skipIf } from '../../support/skipping.js';

const PAGE_BYTES = 4_096;

const failureOf = (work: Promise<unknown>): Promise<string> => work.then(() => 'no failure', describeError);

/** The names in the directory of a machine's first database that start with its name, without that name. */
function suffixesOn(machine: Machine): string[] {
  const path = databaseOf(machine);
  const names = readdirSync(dirname(path)).filter((name) => name.startsWith(`${basename(path)}.`));
  return names.map((name) => name.slice(basename(path).length)).sort();
}

describe('keep, the databases of --keep FILE', function () {
  needsPython();
  this.timeout(60_000);
  const [sqlite, newPair] = [useSqlite(), usePair()];
  const values = (pair: Pair, path: string): Promise<unknown[]> =>
    query(sqlite.program, pair, path, "select iif(typeof(v) = 'blob', 'blob', v) from t");

  /** Runs statements on a connection of their own. */
  async function run(path: string, ...statements: readonly string[]): Promise<void> {
    await sqlite.program.runAll(path, ...statements);
    await sqlite.program.close(path);
  }

  const create = (path: string, value: string): Promise<void> =>
    run(path, 'create table t (v)', `insert into t values ('${value}')`);

  /** Returns a pair whose primary has replicated the rows `a`, from the main file, and `b`, from the WAL. */
  async function started(): Promise<{ pair: Pair; path: string; copy: string }> {
    const pair = withDatabases(newPair());
    const [path, copy] = [databaseOf(pair.primary), databaseOf(pair.replica)];
    await create(path, 'a');
    await promote(pair);
    await run(path, "insert into t values ('b')");
    await pair.cut();
    await pair.replica.follow();
    return { pair, path, copy };
  }

  it('replicates nine of them between different paths, through a failover, and touches no other file', async () => {
    const pair = withDatabases(newPair(), MAX_FILES);
    const [first, second] = pair.machines;
    for (const machine of pair.machines) writeFileSync(machine.at('d0', '0'), `on ${machine.number}`);
    for (const [i, path] of first.databases.slice(1).entries()) await create(path, `${i + 1}`);
    await promote(pair);
    await create(databaseOf(first), '0');
    await pair.cut();
    await promote(pair, second);
    for (const path of second.databases) await run(path, "insert into t values ('later')");
    await pair.cut();
    await first.follow();
    for (const [i, path] of first.databases.entries()) {
      expect(await values(pair, path)).to.deep.equal([`${i}`, 'later']);
    }
    for (const machine of pair.machines) {
      expect(readFileSync(machine.at('d0', '0'), 'utf8')).to.equal(`on ${machine.number}`);
      expect(suffixesOn(machine).join()).to.not.include('before');
    }
  });

  it('reuses the files of a replica at its promotion and after its restart', async () => {
    const { pair, copy } = await started();
    const { ino } = statSync(copy);
    await pair.replica.service.release();
    pair.replica.start();
    for (const [entry, value] of pair.log.entries()) pair.replica.replica.handle(value, 1, entry);
    await promote(pair, pair.replica);
    expect(statSync(copy).ino).to.equal(ino);
    expect(await values(pair, copy)).to.deep.equal(['a', 'b']);
  });

  it('retains one generation of unacknowledged commits, with their database', async () => {
    const { pair, path } = await started();
    const [first, second] = pair.machines;
    for (const value of ['lost', 'lost too']) {
      await run(path, `insert into t values ('${value}')`);
      await promote(pair, second);
      await first.follow();
      expect(await values(pair, path)).to.deep.equal(['a', 'b']);
      expect(await values(pair, `${path}.discarded`)).to.deep.equal(['a', 'b', value]);
      await promote(pair, first);
    }
    expect(suffixesOn(first)).to.deep.equal(['.discarded', '.discarded-wal']);
  });

  it('sets a database aside with its WAL if it was written on a replica, and beyond a limit only at a promotion', async () => {
    const { pair, copy } = await started();
    for (let i = 1; i <= MAX_SET_ASIDE; i++) {
      await run(copy, `insert into t values ('by hand ${i}')`);
      await pair.replica.follow();
      expect(await values(pair, `${copy}.before-${i}`)).to.deep.equal(['a', 'b', `by hand ${i}`]);
    }
    await run(copy, "insert into t values ('one more')");
    expect(await failureOf(pair.replica.follow())).to.include(`${MAX_SET_ASIDE} times`);
    expect(await values(pair, copy)).to.deep.equal(['a', 'b', 'one more']);
    await promote(pair, pair.replica);
    expect(await values(pair, copy)).to.deep.equal(['a', 'b']);
    expect(await values(pair, `${copy}.paxosd/m2.db.before-11`)).to.deep.equal(['a', 'b', 'one more']);
  });

  for (const [step, count] of [
    ['the link', 0],
    ['the move of the WAL', 1],
  ] as const) {
    it(`loses no commit of a database if the node was killed after ${step} while setting it aside`, async () => {
      const { pair, copy } = await started();
      await pair.replica.service.release();
      rmSync(join(pair.replica.state, 'marker'));
      const program = sqlite.another();
      await program.run(copy, "insert into t values ('by hand')");
      await program.kill();
      linkSync(copy, `${copy}.before-1`);
      if (count > 0) renameSync(`${copy}-wal`, `${copy}.before-1-wal`);
      await pair.replica.follow();
      await run(databaseOf(pair.primary), "insert into t values ('c')", 'pragma wal_checkpoint(truncate)');
      await pair.cut();
      await pair.replica.follow();
      expect(await values(pair, copy)).to.deep.equal(['a', 'b', 'c']);
      expect(await values(pair, `${copy}.before-${2 - count}`)).to.deep.equal(['a', 'b', 'by hand']);
    });
  }

  it('lets a process read on a replica without a checkpoint', async () => {
    const { pair, copy } = await started();
    const { ino } = statSync(copy);
    expect(await sqlite.program.run(copy, 'select v from t')).to.deep.equal([['a'], ['b']]);
    await sqlite.program.close(copy);
    await pair.replica.follow();
    expect(statSync(copy).ino).to.equal(ino);
    expect(suffixesOn(pair.replica)).to.deep.equal([]);
  });

  it('keeps readers out while it updates the WAL, so that none of them checkpoints', async () => {
    const { pair, path, copy } = await started();
    await run(path, "insert into t values ('c')");
    await pair.cut();
    const { contents } = pair.replica.replica.store;
    const read = contents.read.bind(contents);
    const errors = new Set<string>();
    const script = "import sqlite3, sys; sqlite3.connect(sys.argv[1], timeout=0).execute('select * from t')";
    contents.read = (...args) => {
      errors.add(
        spawnSync('python3', ['-c', script, copy], { encoding: 'utf8' }).stderr.trim().split('\n').at(-1)!,
      );
      return read(...args);
    };
    await pair.replica.follow();
    contents.read = read;
    expect([...errors]).to.deep.equal(['sqlite3.OperationalError: database is locked']);
    expect(await values(pair, copy)).to.deep.equal(['a', 'b', 'c']);
    expect(suffixesOn(pair.replica)).to.deep.equal([]);
  });

  it('sets aside what another process is writing, if the node restarts before that process exits', async () => {
    const { pair, copy } = await started();
    await pair.replica.service.release();
    await sqlite.program.runAll(copy, 'pragma locking_mode=exclusive', 'begin exclusive');
    expect(await failureOf(pair.replica.follow())).to.include('it is open');
    await sqlite.program.runAll(copy, "insert into t values ('by hand')", 'commit');
    expect(await failureOf(pair.replica.follow())).to.include('it is open');
    expect(await pair.replica.service.status({ pids: [], entry: 0 })).to.include({ is_conflict: true });
    await pair.replica.service.release();
    await sqlite.program.close(copy);
    await pair.replica.follow();
    expect(await values(pair, `${copy}.before-1`)).to.deep.equal(['a', 'b', 'by hand']);
  });

  it('deletes an unknown database only if it has the commits of the store', async () => {
    const { pair, copy } = await started();
    await pair.replica.service.release();
    rmSync(join(pair.replica.state, 'marker'));
    await run(copy, 'select * from t');
    expect(existsSync(`${copy}-wal`), 'after the checkpoint of a reader').to.equal(false);
    await pair.replica.follow();
    expect(suffixesOn(pair.replica)).to.deep.equal([]);
    expect(await values(pair, copy)).to.deep.equal(['a', 'b']);
  });

  for (const change of ['another name', 'another directory'] as const) {
    it(`sets aside an old database if the path of the second one leads to ${change}`, async () => {
      const pair = withDatabases(newPair(), 2);
      const { primary, replica } = pair;
      const [directory, archive] = [replica.at('d1'), replica.at('archive')];
      const own = change === 'another name' ? join(directory, 'own.db') : databaseOf(replica, 1);
      mkdirSync(archive);
      await create(change === 'another name' ? own : join(archive, basename(own)), 'of the user');
      for (const path of primary.databases) await create(path, 'a');
      await promote(pair);
      await replica.follow();
      await replica.service.release();
      if (change === 'another directory') {
        renameSync(directory, `${directory}.old`);
        renameSync(archive, directory);
      }
      replica.databases = replica.databases.with(1, own);
      await replica.follow();
      expect(existsSync(`${own}.discarded`), 'the file that the next one replaces').to.equal(false);
      expect(await values(pair, `${own}.before-1`)).to.deep.equal(['of the user']);
    });
  }

  it('sets aside a database that was moved over an empty replicated file', async () => {
    const pair = withDatabases(newPair(), 2);
    const { primary, replica } = pair;
    const [empty, own] = [databaseOf(primary, 1), primary.at('own.db')];
    await create(databaseOf(primary), 'a');
    await create(own, 'of the user');
    writeFileSync(empty, '');
    await promote(pair);
    await pair.cut();
    renameSync(own, empty);
    await promote(pair, replica);
    await primary.follow();
    expect(await values(pair, `${empty}.before-1`)).to.deep.equal(['of the user']);
  });

  it('rolls back an interrupted transaction across databases that have rollback journals', async () => {
    const pair = withDatabases(newPair(), 2);
    for (const path of pair.primary.databases) await create(path, 'a');
    // Encrypted databases are replicated like this, without a switch to WAL mode.
    await pair.promote();
    await crashInCommit(...pair.primary.databases);
    await pair.cut();
    const target = join(pair.top, 'extracted.db');
    const [name = ''] = readdirSync(pair.primary.at('d0')).filter((one) => one.includes('-mj'));
    // The super-journal exists only on the primary.
    rmSync(pair.primary.at('d0', name));
    await runSliced(extractDatabase(pair.replica.replica.store, 0, target, pair.top, {}));
    await pair.promote(pair.replica);
    for (const path of [...pair.primary.databases, target]) {
      expect(await sqlite.program.run(path, 'select v from t')).to.deep.equal([['a']]);
      await sqlite.program.close(path);
    }
  });

  it('completes no lazy copy in the store for a periodic status request', async () => {
    const { pair, path } = await started();
    await run(path, 'insert into t values (randomblob(4000000))', 'pragma wal_checkpoint(truncate)');
    await pair.cut();
    const { replica, service, replica_dir } = pair.replica;
    const id = inodeOfDatabase(replica.store, 0, '')!;
    replica.store.contents.unshare(id);
    const before = readFileSync(contentPath(replica_dir, id));
    const status = service.status({ pids: [], entry: 0 });
    expect(readFileSync(contentPath(replica_dir, id)).equals(before)).to.equal(true);
    await status;
    await runSliced(replica.store.contents.finishCopies());
  });

  it('gives a copy the mode of the primary and, as root, the owner of its directory', async () => {
    const pair = withDatabases(newPair());
    const [path, copy] = [databaseOf(pair.primary), databaseOf(pair.replica)];
    const uid = process.getuid!() || 65_001;
    chownSync(dirname(copy), uid, process.getgid!());
    await create(path, 'a');
    chmodSync(path, 0o640);
    await promote(pair);
    await pair.replica.follow();
    expect(statSync(copy)).to.include({ mode: 0o100640, uid });
  });

  describe('ends the epoch, and sets the new file aside,', () => {
    const CHANGES: Record<string, [change: (path: string, other: string) => void, text: string]> = {
      'is overwritten': [(path, other) => copyFileSync(other, path), 'overwritten directly'],
      'is replaced': [(path, other) => renameSync(other, path), 'deleted or replaced'],
    };
    for (const [title, [change, text]] of Object.entries(CHANGES)) {
      for (const is_busy of [false, true]) {
        it(`if a database ${title}${is_busy ? ' right after a commit' : ''}`, async () => {
          const { pair, path } = await started();
          const other = join(pair.top, 'other.db');
          await create(other, 'other');
          const bytes = readFileSync(other);
          if (is_busy) await run(path, "insert into t values ('unacknowledged')");
          change(path, other);
          expect(await failureOf(pair.cut())).to.include(text);
          await promote(pair);
          expect(await values(pair, path)).to.deep.equal(['a', 'b']);
          expect(readFileSync(`${path}.before-1`).equals(bytes)).to.equal(true);
        });
      }
    }
  });

  for (const [title, change] of Object.entries({ copied: copyFileSync, moved: renameSync })) {
    it(`retains a database that was ${title} over a replica's, and warns of the cluster's WAL`, async () => {
      const { pair, copy } = await started();
      const other = join(pair.top, 'other.db');
      await create(other, 'other');
      const bytes = readFileSync(other);
      change(other, copy);
      await pair.replica.follow();
      expect(await values(pair, copy)).to.deep.equal(['a', 'b']);
      expect(readFileSync(`${copy}.before-1`).equals(bytes)).to.equal(true);
      expect(pair.replica.logged.join()).to.include('Open only a copy');
    });
  }

  it('sets aside, and does not discard, a database that the cluster has never had', async () => {
    const pair = withDatabases(newPair(), 2);
    const [first, second] = pair.machines;
    await create(databaseOf(first), 'a');
    await promote(pair);
    await create(databaseOf(first, 1), 'only copy');
    await promote(pair, second);
    await first.follow();
    expect(await values(pair, `${databaseOf(first, 1)}.before-1`)).to.deep.equal(['only copy']);
  });

  describe('ends the epoch, and retains the replicated commits,', () => {
    const MISTAKES: Record<string, (path: string) => void> = {
      'the WAL is deleted': (path) => rmSync(`${path}-wal`),
      'the WAL is truncated': (path) => truncateSync(`${path}-wal`),
      'the WAL is replaced by a copy': (path) => {
        copyFileSync(`${path}-wal`, `${path}.copy`);
        renameSync(`${path}.copy`, `${path}-wal`);
      },
      'the -shm file is deleted': (path) => rmSync(`${path}-shm`),
    };
    for (const [title, mistake] of Object.entries(MISTAKES)) {
      it(`if ${title}`, async () => {
        const { pair, path } = await started();
        await sqlite.program.run(path, 'select * from t');
        mistake(path);
        await sqlite.program.run(path, "insert into t values ('unacknowledged')");
        expect(await failureOf(pair.cut())).to.include('-wal or -shm file was deleted');
        await sqlite.program.close(path);
        await promote(pair);
        expect(await values(pair, path)).to.deep.equal(['a', 'b']);
      });
    }

    it('if the program commits to a WAL that was deleted before any cut had found it', async () => {
      const pair = withDatabases(newPair());
      const path = databaseOf(pair.primary);
      await create(path, 'a');
      await promote(pair);
      await sqlite.program.run(path, 'select * from t');
      rmSync(`${path}-wal`);
      await pair.cut();
      await sqlite.program.run(path, "insert into t values ('unacknowledged')");
      expect(await pair.primary.service.isLatest()).to.equal(false);
      expect(await failureOf(pair.cut())).to.include('-wal or -shm file was deleted');
      await sqlite.program.close(path);
    });
  });

  it('warns once about a WAL that keeps growing without a checkpoint', async () => {
    const { pair, path } = await started();
    const warnings = async (): Promise<string[]> => {
      await pair.poll();
      return pair.primary.logged.filter((line) => line.startsWith('keep-wal'));
    };
    await sqlite.program.runAll(path, 'pragma wal_autocheckpoint=0', 'pragma synchronous=off');
    await sqlite.program.run(path, `insert into t values (zeroblob(${LONG_WAL_BYTES}))`);
    expect([await warnings(), await warnings()], 'after one transaction').to.deep.equal([[], []]);
    for (const value of ['c', 'd']) {
      await sqlite.program.run(path, `insert into t values ('${value}')`);
      expect((await warnings()).join()).to.match(/^keep-wal: [^\n]*wal_autocheckpoint/);
    }
    expect(await warnings()).to.have.length(1);
    await sqlite.program.close(path);
  });

  it('reports the status of a directory whose named database has a damaged wal-index', async () => {
    const pair = newPair();
    for (const machine of pair.machines) machine.databases = [machine.at('a.db')];
    await create(databaseOf(pair.primary), 'a');
    await pair.promote();
    await pair.cut();
    await pair.promote(pair.replica);
    await sqlite.program.runAll(databaseOf(pair.primary), 'pragma journal_mode=wal', 'select * from t');
    writeFileSync(`${databaseOf(pair.primary)}-shm`, Buffer.alloc(96, 1), { flag: 'r+' });
    await pair.cut();
    expect(await pair.primary.service.status({ pids: [], entry: 0 })).to.include({ is_ready: true });
  });

  it('replicates a backup that is renamed over a closed database inside a directory', async () => {
    const pair = newPair();
    for (const machine of pair.machines) machine.databases = [machine.at('a.db')];
    await create(databaseOf(pair.primary), 'a');
    await pair.promote();
    await pair.cut();
    await pair.promote(pair.replica);
    const path = databaseOf(pair.primary);
    await run(path, "insert into t values ('old')");
    await create(`${path}.upload`, 'imported');
    renameSync(`${path}.upload`, path);
    await pair.replicated();
    for (const machine of pair.machines) {
      expect(await values(pair, databaseOf(machine))).to.deep.equal(['imported']);
    }
  });

  it('takes neither touch nor a checkpoint for an overwrite', async () => {
    const { pair, path, copy } = await started();
    for (const mode of ['passive', 'truncate', 'restart']) {
      utimesSync(path, 1, 1);
      await pair.cut();
      await run(path, `insert into t values ('${mode}')`, `pragma wal_checkpoint(${mode})`);
      await pair.cut();
    }
    await pair.replica.follow();
    expect(await values(pair, copy)).to.deep.equal(['a', 'b', 'passive', 'truncate', 'restart']);
  });

  it('ends the epoch if a symbolic link or a directory on the path changes', async () => {
    const pair = withDatabases(newPair());
    const [path, link] = [databaseOf(pair.primary), join(pair.top, 'link.db')];
    symlinkSync(path, link);
    pair.primary.filter = { ...pair.primary.filter!, configured_paths: [link] };
    await create(link, 'a');
    await promote(pair);
    rmSync(link);
    symlinkSync(`${path}2`, link);
    expect(await failureOf(pair.cut())).to.include('link.db: it was moved, deleted or replaced');
    await promote(pair, pair.replica);
    const directory = dirname(databaseOf(pair.primary));
    renameSync(directory, `${directory}.old`);
    mkdirSync(directory);
    expect(await failureOf(pair.cut())).to.include('it was moved, deleted or replaced');
  });

  it('reports the use of a database by a connection, but not by the capture', async () => {
    const { pair, path } = await started();
    const wasUsed = async (): Promise<boolean> =>
      (await pair.primary.service.inspect({ pin: [] }))[0]!.was_used;
    await wasUsed();
    await pair.poll();
    await pair.cut();
    await pair.primary.scrub();
    expect(await wasUsed()).to.equal(false);
    await run(path, 'select * from t');
    expect(await wasUsed()).to.equal(true);
  });

  it('extracts a database with its committed WAL, and without staged data', async () => {
    const { pair, path } = await started();
    await run(path, 'insert into t values (randomblob(6000000))');
    while ((await pair.step()).chunks.length === 0);
    const target = join(pair.top, 'extracted.db');
    await runSliced(extractDatabase(pair.replica.replica.store, 0, target, pair.top, {}));
    expect(await values(pair, target)).to.deep.equal(['a', 'b']);
  });

  it('gives an extracted database its name only when it is complete', async () => {
    const { pair } = await started();
    const target = join(pair.top, 'extracted.db');
    const work = extractDatabase(pair.replica.replica.store, 0, target, pair.top, {});
    while (work.next().done !== true) expect(existsSync(target)).to.equal(false);
    expect(await values(pair, target)).to.deep.equal(['a', 'b']);
  });

  it('extracts a database into a directory that is writable but not readable', async function () {
    skipIf(this, lacksUserSwitch());
    const { pair } = await started();
    const drop = join(pair.top, 'drop');
    mkdirSync(drop);
    chmodSync(pair.top, 0o755);
    chmodSync(drop, 0o333);
    const is_root = process.geteuid?.() === 0;
    if (is_root) process.seteuid?.(65_534);
    try {
      Array.from(extractDatabase(pair.replica.replica.store, 0, join(drop, 'data.db'), drop, {}));
    } finally {
      if (is_root) process.seteuid?.(0);
      chmodSync(drop, 0o700);
    }
    expect(await values(pair, join(drop, 'data.db'))).to.deep.equal(['a', 'b']);
  });

  it('does not replace a file that has appeared during an extraction', async () => {
    const { pair } = await started();
    const [target, before] = [join(pair.top, 'extracted.db'), readdirSync(pair.top)];
    const work = extractDatabase(pair.replica.replica.store, 0, target, pair.top, {});
    work.next();
    writeFileSync(target, 'other');
    expect(() => [...work]).to.throw('exists');
    expect(readFileSync(target, 'utf8')).to.equal('other');
    expect(readdirSync(pair.top)).to.have.members([...before, 'extracted.db']);
  });

  it('sends no database again when a directory is added, and sets none aside', async () => {
    const { pair, path, copy } = await started();
    await run(path, 'insert into t values (randomblob(200000))');
    await pair.cut();
    await promote(pair, pair.replica);
    const { primary, replica } = pair;
    await replica.follow();
    writeFileSync(primary.at('upload'), 'upload');
    await primary.service.release();
    const epoch = pair.hold();
    expect(await primary.service.restore({ ...primary.settings, epoch })).to.equal(true);
    for (const machine of pair.machines) machine.filter = undefined;
    expect(await primary.service.promote({ ...primary.settings, epoch })).to.equal(true);
    pair.request = { format: OWNERS_FORMAT };
    expect(await pair.cut()).to.be.below(20_000);
    await replica.follow();
    // The program has not served yet, but these files are the user's originals.
    expect(replica.replica.store.table.get(ROOT)?.owner).to.not.equal(undefined);
    expect(readFileSync(replica.at('upload'), 'utf8')).to.equal('upload');
    expect(await values(pair, replica.at('d0', basename(copy)))).to.have.length(3);
    expect(replica.displaced('before-1')).to.deep.equal({});
  });

  it('converts the databases of changesets without sending them again, after an interrupted attempt', async () => {
    const pair = withDatabases(newPair());
    const [path, source] = [databaseOf(pair.primary), join(pair.top, 'source.db')];
    await run(
      source,
      'pragma journal_mode=wal',
      'create table t (v)',
      'insert into t values (randomblob(200000))',
    );
    const bytes = readFileSync(source);
    const pages = Array.from({ length: bytes.length / PAGE_BYTES }, (_, i) => ({
      number: i + 1,
      before: undefined,
      after: bytes.subarray(i * PAGE_BYTES, (i + 1) * PAGE_BYTES),
    }));
    const [content] = encodeChangeset({ page_size: PAGE_BYTES, size: pages.length, pages });
    pair.append(formatPromotion({ epoch: ++pair.epoch, node: 1, session: 1 }));
    pair.append(formatChunk({ epoch: 1, no: 1, is_last: true, content: content!.toString('base64url') }));
    await create(path, 'of the user');
    chmodSync(path, 0o640);
    await pair.promote();
    await pair.promote();
    expect(await pair.cut()).to.be.below(2_000);
    await pair.replica.follow();
    expect(readFileSync(databaseOf(pair.replica)).equals(bytes)).to.equal(true);
    expect(statSync(databaseOf(pair.replica)).mode & 0o777).to.equal(0o640);
    expect(suffixesOn(pair.primary)).to.deep.equal(['.before-1']);
    expect(await values(pair, `${path}.before-1`)).to.deep.equal(['of the user']);
  });
});
