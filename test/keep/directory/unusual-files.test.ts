import { expect } from 'chai';
import { execFileSync, spawnSync } from 'node:child_process';
import nodeFs, * as fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { mock } from 'node:test';
import { libc } from '../../../src/common/linux.js';
import { MAX_SET_ASIDE_DIRECTORIES } from '../../../src/keep/checkout/displaced.js';
import { MAX_FILE_BYTES } from '../../../src/keep/store/records.js';
import { isTrusted, testFileSystem } from '../../../src/keep/fs/file-system.js';
import { describeTree, usePair, type Pair } from './support.js';
import { itUnless, lacks, lacksPrograms } from '../../support/skipping.js';

const UNPRIVILEGED_UID = 65_534;
const MIB = 2 ** 20;

const MAY_MOUNT = spawnSync('unshare', ['--mount', 'true']).status === 0;

/** Runs `act` as a user whom permission bits restrict. */
async function withoutRoot(pair: Pair, act: () => Promise<void>): Promise<void> {
  if (process.geteuid?.() !== 0) return act();
  execFileSync('chown', ['-R', `${UNPRIVILEGED_UID}`, pair.top]);
  process.seteuid?.(UNPRIVILEGED_UID);
  await act().finally(() => process.seteuid?.(0));
}

describe('keep, directory: unusual files and permissions on the primary', () => {
  const newPair = usePair();

  it('replicates its own file that has no permissions, and leaves the mode as it was', async () => {
    const pair = newPair();
    const { primary } = pair;
    await withoutRoot(pair, async () => {
      await pair.promote();
      fs.writeFileSync(primary.at('secret'), 'contents', { mode: 0 });
      expect(await pair.step()).to.include({ outcome: 'partial', needs_pause: true });
      await pair.cut();
      const ctime = (): bigint => fs.statSync(primary.at('secret'), { bigint: true }).ctimeNs;
      const before = ctime();
      expect(await pair.cut(), 'the next cut').to.equal(0);
      // On tmpfs, every cut reads a file that cannot be probed for writers.
      if (testFileSystem(primary.state).timestamps !== 'unreliable') {
        expect(ctime(), 'the mode is not changed again').to.equal(before);
      }
    });
    const copy = join(await pair.exported(), 'secret');
    for (const path of [primary.at('secret'), copy]) expect(fs.statSync(path).mode & 0o777).to.equal(0);
    fs.chmodSync(copy, 0o600);
    expect(fs.readFileSync(copy, 'utf8')).to.equal('contents');
  });

  for (const mode of [0, 0o300, 0o644]) {
    it(`replicates its own nested directories of mode ${mode.toString(8)}, also after a failover`, async () => {
      const pair = newPair();
      const { primary, replica } = pair;
      const expectQuiet = async (): Promise<void> => {
        await pair.cut();
        expect(await pair.primary.service.isLatest(), 'nothing is left to read').to.equal(true);
      };
      await withoutRoot(pair, async () => {
        await pair.promote();
        fs.mkdirSync(primary.at('a/b'), { recursive: true });
        fs.writeFileSync(primary.at('a/b/file'), 'contents');
        for (const name of ['a/b', 'a']) fs.chmodSync(primary.at(name), mode);
        await expectQuiet();
        expect(fs.statSync(primary.at('a')).mode & 0o777).to.equal(mode);
        await pair.promote(replica);
        await expectQuiet();
      });
      for (const name of ['a', 'a/b']) {
        expect(fs.statSync(replica.at(name)).mode & 0o777, name).to.equal(mode);
        for (const machine of pair.machines) fs.chmodSync(machine.at(name), 0o700);
      }
      expect(fs.readFileSync(replica.at('a/b/file'), 'utf8')).to.equal('contents');
    });
  }

  it('replicates a sparse file of 8 TiB, and commits no larger one', async () => {
    const pair = newPair();
    const { primary, replica } = pair;
    await pair.promote();
    fs.writeFileSync(primary.at('huge'), 'x');
    fs.truncateSync(primary.at('huge'), MAX_FILE_BYTES);
    await pair.cut();
    fs.truncateSync(primary.at('huge'), MAX_FILE_BYTES + 1);
    expect(await pair.step()).to.include({ outcome: 'blocked' });
    await pair.promote(replica);
    expect(fs.statSync(replica.at('huge')).size).to.equal(2 ** 43);
  });

  it('stays eligible however often a blocked cut makes it set files aside', async () => {
    const pair = newPair();
    const { primary } = pair;
    await pair.promote();
    await pair.cut();
    for (let i = 1; i <= MAX_SET_ASIDE_DIRECTORIES; i++) fs.mkdirSync(join(primary.state, `before-${i}`));
    fs.writeFileSync(primary.at('huge'), 'x');
    fs.truncateSync(primary.at('huge'), MAX_FILE_BYTES + 1);
    expect(await pair.step()).to.include({ outcome: 'blocked' });
    await pair.promote(pair.replica);
    await primary.follow();
    expect(fs.readdirSync(primary.path)).to.deep.equal([]);
    expect(fs.readdirSync(primary.state, { recursive: true }).join()).to.match(
      /before-\d+\/before-\d+\/huge/,
    );
  });

  it('never discards what --keep FILE has set aside, after that flag is removed', async () => {
    const pair = newPair();
    const { replica } = pair;
    const files = ['app.db.before-1', 'app.db.before-1-wal', 'app.db.paxosd/app.db.before-11'];
    replica.private_paths = ['app.db.before-1', 'app.db.before-1-wal', 'app.db.paxosd'];
    fs.mkdirSync(replica.at('app.db.paxosd'));
    for (const file of files) fs.writeFileSync(replica.at(file), 'only here');
    await pair.promote();
    await pair.replicated();
    await replica.service.release();
    replica.private_paths = [];
    await replica.follow();
    expect(Object.keys(replica.displaced('before-1'))).to.have.members(files);
  });

  it('stays eligible however often a switchover sets an ignored file aside', async () => {
    const pair = newPair();
    const jobs = 2 * MAX_SET_ASIDE_DIRECTORIES + 4;
    for (const machine of pair.machines) machine.ignore = ['*.log'];
    for (let job = 0; job <= jobs; job++) {
      await pair.promote(pair.replica);
      fs.rmSync(pair.primary.at(`job-${job - 1}`), { recursive: true, force: true });
      fs.mkdirSync(pair.primary.at(`job-${job}`));
      fs.writeFileSync(pair.primary.at(`job-${job}`, 'build.log'), 'only here');
      await pair.replicated();
    }
    const retained = pair.machines.flatMap((machine) => Object.values(machine.displaced('')));
    expect(retained.filter((text) => text === 'only here')).to.have.length(jobs);
  });

  it('stops copying the writes of another process on a replica, but can still be promoted', async () => {
    const pair = newPair();
    const { primary, replica } = pair;
    fs.writeFileSync(primary.at('file'), 'replicated');
    await pair.promote();
    const expected = await pair.replicated();
    for (let i = 0; i < MAX_SET_ASIDE_DIRECTORIES; i++) {
      fs.writeFileSync(replica.at('file'), 'foreign');
      await replica.follow();
    }
    fs.writeFileSync(replica.at('file'), 'last');
    expect(await replica.follow().catch(String)).to.include('Stop that process');
    await pair.promote(replica);
    expect(describeTree(replica.path)).to.deep.equal(expected);
    expect(replica.displaced('before-10/before-1')).to.deep.equal({ file: 'last' });
  });

  it('does not keep pausing the program for a file that gets neither a watch nor a lease', async () => {
    const pair = newPair();
    const path = pair.primary.at('file');
    await pair.promote();
    await pair.cut();
    const originals = { ...libc };
    const failWith = (code: string) => (): never => {
      throw Object.assign(new Error(code), { code });
    };
    Object.assign(libc, { inotifyAddWatch: failWith('ENOSPC'), fcntl: failWith('EACCES') });
    try {
      fs.writeFileSync(path, 'contents');
      expect(await pair.step()).to.include({ needs_pause: true });
      do await pair.cut();
      while (Date.now() < fs.statSync(path).ctimeMs + 50);
      await pair.cut();
      expect(await pair.step()).to.include({ outcome: 'complete' });
    } finally {
      Object.assign(libc, originals);
    }
    expect(await pair.replicated()).to.deep.equal(describeTree(pair.primary.path));
  });

  it('replicates ordinary files that are named like those of a SQLite database', async () => {
    const pair = newPair();
    await pair.promote();
    for (const name of ['q', 'q-wal', 'q-shm']) fs.writeFileSync(pair.primary.at(name), 'upload');
    expect(await pair.replicated()).to.deep.equal(describeTree(pair.primary.path));
  });

  it('ignores and deletes a file named lock.mdb only if LMDB has written it', async () => {
    const pair = newPair();
    const { primary, replica } = pair;
    fs.writeFileSync(replica.at('lock.mdb'), 'only copy');
    await pair.promote();
    for (const [directory, lock] of [
      ['uploads', Buffer.from('upload')],
      ['lmdb', Buffer.from('dec0efbe', 'hex')],
    ] as const) {
      fs.mkdirSync(primary.at(directory));
      fs.writeFileSync(primary.at(directory, 'data.mdb'), 'data');
      fs.writeFileSync(primary.at(directory, 'lock.mdb'), lock);
    }
    const locks = Object.keys(await pair.replicated()).filter((path) => path.endsWith('lock.mdb'));
    expect([locks, replica.displaced('before-1')]).to.deep.equal([
      ['/uploads/lock.mdb'],
      { 'lock.mdb': 'only copy' },
    ]);
  });

  it('ends the epoch if the configured link is pointed at another directory', async () => {
    const pair = newPair();
    const { primary } = pair;
    const link = join(pair.top, 'link');
    fs.symlinkSync(primary.path, link);
    primary.configured_path = link;
    await pair.promote();
    await pair.cut();
    fs.rmSync(link);
    fs.symlinkSync(pair.replica.path, link);
    expect(await primary.service.isLatest()).to.equal(false);
    expect(await pair.cut().catch(String)).to.include(`${link}: it was moved, deleted or replaced`);
  });

  it("ends the epoch if the program's own link is replaced by a directory, but not if it is removed", async () => {
    const pair = newPair();
    const { primary } = pair;
    const path = join(pair.top, 'link');
    fs.symlinkSync(primary.path, path);
    primary.aliases = [{ path, configured: primary.path }];
    await pair.promote();
    await pair.cut();
    fs.rmSync(path);
    await pair.cut();
    fs.mkdirSync(path);
    expect(await primary.service.isLatest()).to.equal(false);
    expect(await pair.cut().catch(String)).to.include(`${path}: it no longer leads to`);
  });

  itUnless(lacks('permission to mount', MAY_MOUNT) ?? lacksPrograms('mount', 'umount'))(
    'blocks cuts while a volume is mounted inside the directory, and ends the epoch when it is gone',
    async () => {
      const pair = newPair();
      const { primary } = pair;
      primary.ignore = ['cache'];
      for (const name of ['cache', 'uploads']) fs.mkdirSync(primary.at(name));
      await pair.promote();
      await pair.cut();
      const whileMounted = async (name: string): Promise<unknown> => {
        execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'volume', primary.at(name)]);
        return pair
          .cut()
          .catch(String)
          .finally(() => execFileSync('umount', ['--lazy', primary.at(name)]));
      };
      expect(await whileMounted('cache')).to.equal(0);
      expect(await whileMounted('uploads')).to.include('uploads is a mount point');
      expect(await pair.cut().catch(String)).to.include('no longer mounted');
      await pair.promote();
      expect(await pair.cut()).to.equal(0);
    },
  );

  itUnless(lacks('permission to mount', MAY_MOUNT) ?? lacksPrograms('mount', 'umount'))(
    'completes cuts while ZFS has mounted a snapshot',
    async () => {
      const pair = newPair();
      const snapshot = pair.primary.at('.zfs/snapshot/daily');
      fs.mkdirSync(snapshot, { recursive: true });
      await pair.promote();
      execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'snapshot', snapshot]);
      try {
        fs.writeFileSync(pair.primary.at('file'), 'data');
        await pair.cut();
      } finally {
        execFileSync('umount', ['--lazy', snapshot]);
      }
      const { table } = pair.primary.replica.store;
      expect(table.child(1, 'file')).to.be.a('number');
      expect(table.child(1, '.zfs')).to.equal(undefined);
    },
  );

  it('compares only the data of a sparse file, and replicates a new hole', async () => {
    const pair = newPair();
    const { primary } = pair;
    await pair.promote();
    const { contents } = primary.replica.store;
    const read = contents.read.bind(contents);
    let compared = 0;
    contents.read = (id, buffer, offset) => ((compared += buffer.length), read(id, buffer, offset));
    const fd = fs.openSync(primary.at('image'), 'w');
    for (const offset of [0, 2 ** 39, 2 ** 40]) {
      fs.writeSync(fd, 'data', offset);
      await pair.cut();
    }
    fs.ftruncateSync(fd, 2 ** 38);
    fs.writeSync(fd, 'more', 2 ** 40);
    fs.closeSync(fd);
    await pair.cut();
    expect(compared).to.be.below(16 * MIB);
    const id = primary.replica.store.table.child(1, 'image')!;
    const stored = [0, 2 ** 39, 2 ** 40].map((offset) => read(id, Buffer.alloc(4), offset).toString());
    expect(stored).to.deep.equal(['data', '\0\0\0\0', 'more']);
  });

  it('logs an error when scrubbing finds a change to an open file that no cut has noticed', async () => {
    const pair = newPair();
    const { primary } = pair;
    const { table } = primary.replica.store;
    await pair.promote();
    fs.writeFileSync(primary.at('file'), 'written');
    const fd = fs.openSync(primary.at('file'), 'r+');
    const isSettled = (): boolean => Date.now() > fs.statSync(primary.at('file')).ctimeMs + 50;
    while (!isSettled()) await pair.cut();
    await pair.cut();
    await pair.cut();
    for (const { replica } of pair.machines) {
      replica.store.contents.write(table.child(1, 'file')!, 0, Buffer.from('x'));
    }
    await primary.scrub();
    fs.closeSync(fd);
    expect(primary.logged.join()).to.include('file has changed unnoticed');
    await pair.cut();
    expect(describeTree(await pair.exported())).to.deep.equal(describeTree(primary.path));
  });

  it('does not take timestamps for exact ones because a few writes have distinct ones', () => {
    const { state } = newPair().primary;
    const { fstatSync } = fs;
    let calls = 0n;
    // Only the first timestamps advance, as on f2fs while another file system is busy.
    const spy = mock.method(nodeFs, 'fstatSync', (fd: number, options?: fs.StatOptions) => {
      calls++;
      return Object.assign(fstatSync(fd, options), { ctimeNs: calls < 10n ? calls : 10n });
    });
    syncBuiltinESMExports();
    try {
      expect(testFileSystem(state).timestamps).to.not.equal('exact');
    } finally {
      spy.mock.restore();
      syncBuiltinESMExports();
    }
  });

  for (const [ctime_ns, trusted_ns] of [
    [5_123_456_789n, 5_123_456_790n],
    [5_120_000_000n, 5_130_000_000n],
    [5_000_000_000n, 7_000_000_000n],
  ] as const) {
    it(`trusts the coarse ctime ${ctime_ns} from ${trusted_ns} on`, () => {
      const trusted = [trusted_ns - 1n, trusted_ns].map((now_ns) =>
        isTrusted({ timestamps: 'coarse', leases: 'all' }, ctime_ns, now_ns),
      );
      expect(trusted).to.deep.equal([false, true]);
    });
  }
});
