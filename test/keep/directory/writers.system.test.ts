import { expect } from 'chai';
import { execFileSync, spawn, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { once } from 'node:events';
import nodeFs, * as fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { itSlow } from '../../support/depth.js';
import { needsPython } from '../../support/python.js';
import { libc } from '../../../src/common/linux.js';
import { IN } from '../../../src/keep/fs/inotify.js';
import { awaitTick } from '../../../src/keep/fs/file-system.js';
import { linkTarget } from '../../../src/process/processes.js';
import { describeTree, itDetecting, usePair, type Pair } from './support.js';
import { useFixedWalIndexStamp } from './wal-index-stamp.js';
import { loadMutantTests } from '../../support/mutants.js';

const MIB = 2 ** 20;

/** Python's `mmap` module would retain a descriptor of the file. */
const MAP_BYTE = `import ctypes
libc = ctypes.CDLL(None); libc.mmap.restype = ctypes.c_void_p
fd = os.open('map', os.O_RDWR | os.O_CREAT); os.write(fd, b'0')
address = libc.mmap(None, ctypes.c_size_t(1), 3, 1, fd, ctypes.c_long(0))`;

/** A Python process in the primary's directory that executes one statement per request. */
class Program {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #lines;
  readonly #exit: Promise<unknown>;

  constructor(pair: Pair) {
    const code = `import json, mmap, os, sqlite3, sys\nfor line in sys.stdin:\n  exec(json.loads(line))\n  print(flush=True)`;
    this.#child = spawn('python3', ['-c', code], { cwd: pair.primary.path });
    this.#child.stderr.pipe(process.stderr);
    this.#lines = createInterface(this.#child.stdout);
    pair.pids = [this.#child.pid!];
    this.#exit = once(this.#child, 'exit').then(() => (pair.pids = []));
  }

  async run(code: string): Promise<void> {
    this.#child.stdin.write(`${JSON.stringify(code)}\n`);
    await Promise.race([once(this.#lines, 'line'), this.#exit]);
  }
}

function query(directory: string, statement: string): string {
  const code = `import sqlite3, sys
db = sqlite3.connect(sys.argv[1])
try: print(db.execute('pragma integrity_check').fetchone()[0], *db.execute(sys.argv[2]).fetchone())
except sqlite3.DatabaseError as error: print(error)`;
  return execFileSync('python3', ['-c', code, join(directory, 'db'), statement], { encoding: 'utf8' }).trim();
}

function replaceFs(functions: object): void {
  Object.assign(nodeFs, functions);
  syncBuiltinESMExports();
}

describe('keep, directory: programs that write', function () {
  needsPython();
  this.timeout(120_000);
  const newPair = usePair();
  const fixStamp = useFixedWalIndexStamp();

  async function started(): Promise<[Pair, Program]> {
    const pair = newPair();
    await pair.promote();
    const program = new Program(pair);
    await program.run('pass');
    await pair.poll();
    return [pair, program];
  }

  itDetecting(
    'takes only cuts that correspond to an actual state of the directory',
    ['cut_unvalidated'],
    async () => {
      const [pair, program] = await started();
      // The counters are written in order, so none is ever ahead of an earlier one or two behind the first.
      await program.run(`
names = ['f%02d' % i for i in range(12)]
files = [os.open(name, os.O_WRONLY | os.O_CREAT) for name in names]
for fd in files: os.write(fd, b'%08d' % 0 + bytes(300_000))`);
      void program.run(`
import itertools
for n in itertools.count(1):
  for fd in files: os.pwrite(fd, b'%08d' % n, 0)`);
      const { table, contents } = pair.replica.replica.store;
      for (let cuts = 0, last = 0; cuts < 60;) {
        await pair.cut();
        const names = [...table.get(1)!.entries!].sort(([a], [b]) => a.localeCompare(b));
        const counters = names.map(([, id]) => Number(contents.read(id, Buffer.alloc(8), 0).toString()));
        expect(counters).to.deep.equal(counters.toSorted((a, b) => b - a));
        expect(counters[0]! - counters.at(-1)!).to.be.at.most(1);
        if (counters[0]! > last) cuts++;
        last = counters[0]!;
      }
    },
  );

  itDetecting('rescans after the event queue has overflowed', ['overflow_unnoticed'], async () => {
    const pair = newPair();
    const { primary } = pair;
    const fds = ['a', 'b'].map((name) => fs.openSync(primary.at(name), 'w'));
    fs.writeFileSync(primary.at('victim'), 'before');
    await pair.promote();
    await pair.cut();
    const limit = Number(fs.readFileSync('/proc/sys/fs/inotify/max_queued_events', 'latin1'));
    for (let i = 0; i <= limit; i++) fs.writeSync(fds[i % 2]!, 'x', 0);
    for (const fd of fds) fs.closeSync(fd);
    fs.writeFileSync(primary.at('victim'), 'after!');
    fs.writeFileSync(primary.at('new'), 'unreported');
    expect(await pair.replicated()).to.deep.equal(describeTree(primary.path));
  });

  it('replicates writes through a name that is outside the directory or gone', async () => {
    const [pair, program] = await started();
    await program.run(`
for name in 'abc': open(name, 'w').close()
outside = open('../upload', 'wb', 0); os.link('../upload', 'kept')
gone = open('../temporary', 'wb', 0); os.link('../temporary', 'moved'); os.unlink('../temporary')
renamed = open('a', 'ab', 0)`);
    await pair.cut();
    for (const write of [
      `outside.write(b'one'); gone.write(b'two')`,
      `os.link('a', 'z'); os.unlink('a')`,
      `renamed.write(b'three')`,
      `os.link('b', 'y'); open('y', 'wb', 0).write(b'four'); os.unlink('y')`,
      `os.link('c', '../x'); open('../x', 'wb', 0).write(b'five')`,
    ]) {
      await program.run(write);
      expect(await pair.replicated(), write).to.deep.equal(describeTree(pair.primary.path));
    }
  });

  it('replicates an overwrite in a large file that is being appended to', async () => {
    const [pair, program] = await started();
    await program.run(`log = open('log', 'ab', 0); log.write(os.urandom(3 << 20))`);
    await pair.cut();
    await program.run(`log.write(b'appended')`);
    await pair.cut();
    await program.run(`os.pwrite(os.open('log', os.O_RDWR), b'overwritten', 0); log.write(b'appended')`);
    expect(await pair.replicated()).to.deep.equal(describeTree(pair.primary.path));
  });

  itDetecting('compares a mapped file of any size for each response', ['mappings_ignored'], async () => {
    const [pair, program] = await started();
    await program.run(
      `fd = os.open('map', os.O_RDWR | os.O_CREAT); os.ftruncate(fd, 65 << 20); view = mmap.mmap(fd, 8192)`,
    );
    for (const value of [1, 2, 3]) {
      await program.run(`view[5000] = ${value}`);
      expect(await pair.primary.service.isLatest()).to.equal(false);
      await pair.replicated();
      expect(fs.readFileSync(pair.replica.at('map'))[5_000]).to.equal(value);
    }
    expect(pair.primary.logged.join()).to.include('has a writable memory mapping');
    await program.run(`view[5000] = 4; view.close(); os.close(fd)`);
    expect(await pair.replicated()).to.deep.equal(describeTree(pair.primary.path));
    expect(await pair.step(), 'a cut after the mapping has ended').to.include({ outcome: 'complete' });
  });

  for (const descriptor of ['open', 'closed']) {
    it(`replicates mapped writes if the running program's list of mappings is incomplete (file ${descriptor})`, async () => {
      const [pair, program] = await started();
      const { readFileSync } = fs;
      // This is the effect of an `mremap` during the reading.
      const readIncomplete = (path: string, encoding: 'latin1'): string =>
        path === `/proc/${pair.pids[0]}/maps` && !pair.is_paused ? 'other' : readFileSync(path, encoding);
      await program.run(MAP_BYTE);
      if (descriptor === 'closed') await program.run('os.close(fd)');
      replaceFs({ readFileSync: readIncomplete });
      try {
        for (const value of '1234') {
          await program.run(`ctypes.memset(address, ord('${value}'), 1)`);
          awaitTick();
          await pair.replicated();
          expect(readFileSync(pair.replica.at('map'), 'utf8')).to.equal(value);
        }
      } finally {
        replaceFs({ readFileSync });
      }
    });
  }

  for (const blocker of ['denies access to', 'hides']) {
    it(`replicates mapped writes if leases miss mappings, as on overlayfs, and /proc ${blocker} the program`, async () => {
      const [{ readFileSync }, { fcntl }] = [fs, libc];
      // Only this process has writable descriptors while a lease is requested.
      libc.fcntl = (fd) => {
        const path = fs.readlinkSync(`/proc/self/fd/${fd}`);
        const isWriter = (link: string): boolean =>
          linkTarget(link) === path && (fs.lstatSync(link).mode & fs.constants.S_IWUSR) !== 0;
        if (fs.readdirSync('/proc/self/fd').some((name) => isWriter(`/proc/self/fd/${name}`))) {
          throw Object.assign(new Error('the file has a writer'), { code: 'EAGAIN' });
        }
        return 0;
      };
      const readDenied = (path: string, encoding: 'latin1'): string => {
        if (blocker === 'hides' && path === '/proc/self/mounts') {
          return 'proc /proc proc rw,hidepid=invisible 0 0\n';
        }
        if (!/^\/proc\/.*\/maps$/.test(path)) return readFileSync(path, encoding);
        throw Object.assign(new Error('unreadable'), { code: blocker === 'hides' ? 'ENOENT' : 'EACCES' });
      };
      replaceFs({ readFileSync: readDenied });
      try {
        const [pair, program] = await started();
        await program.run(`${MAP_BYTE}; os.close(fd)`);
        // So many closed files cause a round that stops the program.
        await program.run(`for i in range(70): open(str(i), 'w').close()`);
        for (const value of '1234') {
          await program.run(`ctypes.memset(address, ord('${value}'), 1)`);
          awaitTick();
          await pair.replicated();
          expect(readFileSync(pair.replica.at('map'), 'utf8')).to.equal(value);
        }
      } finally {
        replaceFs({ readFileSync });
        libc.fcntl = fcntl;
      }
    });
  }

  it('compares open files for each response if /proc may hide a process of the program', async () => {
    const [pair, program] = await started();
    const { readFileSync } = fs;
    const readHiding = (path: string, encoding: 'latin1'): string =>
      path === '/proc/self/mounts'
        ? 'proc /proc proc rw,hidepid=invisible 0 0\n'
        : readFileSync(path, encoding);
    await program.run(`log = open('log', 'wb', 0); log.write(b'line')`);
    replaceFs({ readFileSync: readHiding });
    await pair.cut().finally(() => replaceFs({ readFileSync }));
    expect(await pair.primary.service.isLatest()).to.equal(false);
    expect(pair.primary.logged.join()).to.include('ProtectProc=');
  });

  it('completes a cut of a WAL that has no watch while the program uses AIO', async () => {
    const [pair, program] = await started();
    const [{ readFileSync }, { inotifyAddWatch }] = [fs, libc];
    libc.inotifyAddWatch = (fd, path, mask) => {
      if ((mask & IN.open) !== 0) throw Object.assign(new Error('no watch is left'), { code: 'ENOSPC' });
      return inotifyAddWatch(fd, path, mask);
    };
    const readWithAio = (path: string, encoding: 'latin1'): string =>
      path === `/proc/${pair.pids[0]}/maps` ? ' /[aio] (deleted)' : readFileSync(path, encoding);
    replaceFs({ readFileSync: readWithAio });
    try {
      await program.run(`db = sqlite3.connect('db', isolation_level=None)
db.executescript('pragma journal_mode=wal; create table t (n)')`);
      for (const n of [1, 2]) {
        await program.run(`db.execute('insert into t values (${n})')`);
        await pair.cut();
      }
    } finally {
      replaceFs({ readFileSync });
      libc.inotifyAddWatch = inotifyAddWatch;
    }
    expect(query(await pair.exported(), 'select sum(n) from t')).to.equal('ok 3');
  });

  it('replicates a write through a mapping that ended before the cut', async () => {
    const [pair, program] = await started();
    fs.writeFileSync(pair.primary.at('map'), Buffer.alloc(4_096, 1));
    fs.utimesSync(pair.primary.at('map'), 1, 1);
    await pair.cut();
    await program.run(`view = mmap.mmap(os.open('map', os.O_RDWR), 4096); view[0] = 2; view.close()`);
    expect(await pair.replicated()).to.deep.equal(describeTree(pair.primary.path));
  });

  const SCHEMA = `
db = sqlite3.connect('db', isolation_level=None)
db.executescript('pragma synchronous=off; create table t (id integer primary key, n, pad); begin')
db.executemany('insert into t values (?, 0, ?)', ((i, os.urandom(3000)) for i in range(4200)))
db.execute('commit')`;

  it('names a large database with journal_mode=TRUNCATE, and replicates it correctly', async () => {
    const [pair, program] = await started();
    await program.run(SCHEMA);
    await program.run(`db.execute('pragma journal_mode=truncate')`);
    for (let i = 0; i < 7; i++) {
      await pair.cut();
      await program.run(`db.execute('update t set n = 1 where id = ${i * 500}')`);
    }
    // A transaction that has spilled to the database is rolled back from its journal after a failover.
    await program.run(`db.executescript('pragma cache_size=5; begin; update t set n = 9 where id < 300')`);
    await pair.cut();
    expect(query(await pair.exported(), 'select sum(n) from t')).to.equal('ok 7');
    expect(pair.primary.logged.join()).to.include('Configure the program to use journal_mode=WAL');
    expect(pair.primary.logged.join()).to.include('The cause is that');
  });

  itDetecting(
    'narrows a database in WAL mode to its changed pages',
    ['missed_frames_unnoticed'],
    async () => {
      const [pair, program] = await started();
      await program.run(
        `${SCHEMA}; db.executescript('pragma journal_mode=wal; pragma wal_autocheckpoint=20; select count(*) from t')`,
      );
      fixStamp(pair.primary.at('db-shm'));
      let rows = 0;
      const update = (count: number): Promise<void> =>
        program.run(
          `for i in range(${rows}, ${(rows += count)}): db.execute('update t set n = 1 where id = ?', [i * 7])`,
        );
      const { contents } = pair.primary.replica.store;
      const read = contents.read.bind(contents);
      let compared = 0;
      contents.read = (id, buffer, offset) => ((compared += buffer.length), read(id, buffer, offset));
      for (let i = 0; i < 60; i++) {
        await update(3);
        if (i === 10) compared = 0;
        await pair.cut();
      }
      expect(compared, 'bytes compared in seven generations of the WAL').to.be.below(8 * MIB);
      expect(query(await pair.exported(), 'select sum(n) from t')).to.equal(`ok ${rows}`);
      for (const count of [21, 45, 39, 100]) {
        await update(count);
        await pair.cut();
        expect(query(await pair.exported(), 'select sum(n) from t')).to.equal(`ok ${rows}`);
      }
    },
  );

  it('replicates all of a WAL frame that is completed just after the size of the WAL was read', async () => {
    const [pair, program] = await started();
    await program.run(`
db = sqlite3.connect('db', isolation_level=None)
db.executescript('pragma journal_mode=wal; create table t (n)')`);
    await pair.cut();
    await program.run(`db.execute('insert into t values (randomblob(3000))')`);
    const wal = fs.statSync(pair.primary.at('db-wal'), { bigint: true });
    const { fstatSync } = nodeFs;
    // The size is that of the moment between SQLite's writes of the frame's header and of its page.
    const stale = ((fd: number, options: { bigint: true }) => {
      const stats = fstatSync(fd, options);
      if (stats.ino !== wal.ino) return stats;
      replaceFs({ fstatSync });
      return Object.assign(stats, { size: wal.size - 4_096n });
    }) as typeof fstatSync;
    replaceFs({ fstatSync: stale });
    await pair.cut().finally(() => replaceFs({ fstatSync }));
    await program.run(`db.execute('insert into t values (2)')`);
    await pair.cut();
    expect(query(await pair.exported(), 'select count(*) from t')).to.equal('ok 2');
  });

  itSlow(
    'keeps rows and files in order while a program commits continuously and reopens its database',
    async () => {
      const [pair, program] = await started();
      await program.run(`
def connect():
  db = sqlite3.connect('db', isolation_level=None)
  db.executescript('pragma synchronous=off; pragma journal_mode=wal; pragma wal_autocheckpoint=50')
  return db
db = connect()
db.executescript('create table t (n); create table pad as select randomblob(2000000); insert into t values (0)')
open('latest', 'w').write('0')`);
      void program.run(`
import itertools, time
for n in itertools.count(1):
  open('next', 'w').write(str(n)); os.rename('next', 'latest')
  db.execute('insert into t values (?)', [n])
  if n % 37 == 0: db.execute('pragma wal_checkpoint(truncate)')
  if n % 101 == 0: db.close(); db = connect()
  time.sleep(0.001)`);
      for (let i = 0; i < 300; i++) {
        await pair.cut();
        if (i % 15 !== 14) continue;
        const copy = await pair.exported();
        const latest = Number(fs.readFileSync(join(copy, 'latest'), 'utf8'));
        expect(query(copy, 'select max(n), count(*) from t')).to.be.oneOf([
          `ok ${latest} ${latest + 1}`,
          `ok ${latest - 1} ${latest}`,
        ]);
      }
    },
  );
});

await loadMutantTests(import.meta.url);
