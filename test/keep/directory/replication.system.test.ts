import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { libc } from '../../../src/common/linux.js';
import { EVERY } from '../../support/depth.js';
import { changeSomething, generator, linkSomething } from './operations.js';
import { describeTree, itDetecting, usePair, type Machine } from './support.js';
import { loadMutantTests } from '../../support/mutants.js';
import { readDirectoryMarker } from '../../../src/keep/fs/directory-marker.js';

/** The length of a block in base64. */
const ENCODED_BLOCK = 5_462;
const MIB = 2 ** 20;
const SEEDS = Number(process.env['DIRECTORY_SEEDS'] ?? (EVERY ? 2 : 1));

/** A file's timestamps cannot be distinguished from the end of the marker's period within one clock tick. */
async function untilLater(machine: Machine): Promise<void> {
  const { periods } = JSON.parse(fs.readFileSync(join(machine.state, 'marker'), 'utf8')) as {
    periods: number[][];
  };
  const probe = join(machine.state, 'probe');
  do {
    await new Promise(setImmediate);
    fs.writeFileSync(probe, 'x');
  } while (fs.statSync(probe).ctimeMs <= periods.at(-1)![1]! + 1);
}

/** Simulates an inotify limit of 8 watches per queue during `act`. */
async function withWatchLimit(act: () => Promise<void>): Promise<void> {
  const { inotifyAddWatch, inotifyRemoveWatch } = libc;
  const count = (fd: number): number =>
    fs.readFileSync(`/proc/self/fdinfo/${fd}`, 'latin1').match(/^inotify/gm)?.length ?? 0;
  libc.inotifyAddWatch = (fd, path, mask) => {
    const watch = inotifyAddWatch(fd, path, mask);
    if (count(fd) <= 8) return watch;
    inotifyRemoveWatch(fd, watch);
    throw Object.assign(new Error('ENOSPC'), { code: 'ENOSPC' });
  };
  await act().finally(() => Object.assign(libc, { inotifyAddWatch }));
}

describe('keep, directory: replication', function () {
  this.timeout(120_000);
  const newPair = usePair();

  for (let seed = 1; seed <= SEEDS; seed++) {
    it(`follows random changes through failovers, restarts and snapshots (seed ${seed})`, async () => {
      const [pair, random] = [newPair(), generator(seed)];
      await pair.promote();
      for (let round = 0; round < 120; round++) {
        for (let i = random(40); i > 0; i--) changeSomething(pair.primary.path, random);
        linkSomething(pair.primary.path, random);
        await pair.cut();
        const expected = describeTree(pair.primary.path);
        if (random(2) === 0) expect(await pair.replicated(), `round ${round}`).to.deep.equal(expected);
        if (random(10) === 0) {
          const { replica } = pair;
          const snapshot = join(replica.replica_dir, 'snapshots', `${round}.app`);
          await replica.replica.save(snapshot);
          if (random(2) === 0) await replica.service.release().then(() => replica.start());
          await replica.replica.load(snapshot);
        }
        if (random(6) > 0) continue;
        // These writes are never acknowledged, so the old primary must roll them back.
        for (let i = random(20); i > 0; i--) changeSomething(pair.primary.path, random);
        await pair.promote(pair.replica);
        expect(describeTree(pair.primary.path), `promoted in round ${round}`).to.deep.equal(expected);
        expect(await pair.cut(), 'the first cut of an epoch').to.be.below(200);
        expect(await pair.replicated(), `rolled back in round ${round}`).to.deep.equal(expected);
      }
      for (const machine of pair.machines) {
        await machine.scrub();
        expect(machine.logged.filter((line) => /keep-damaged|before-/.test(line))).to.deep.equal([]);
      }
      expect(describeTree(await pair.exported())).to.deep.equal(describeTree(pair.primary.path));
    });
  }

  itDetecting(
    'adopts nested directories, modes, links and arbitrary names',
    ['new_directory_unlisted'],
    async () => {
      const pair = newPair();
      const { primary } = pair;
      fs.mkdirSync(primary.at('a/b/ü'), { recursive: true, mode: 0o750 });
      fs.writeFileSync(primary.at('a/b/ü/secret'), 'key', { mode: 0o400 });
      fs.linkSync(primary.at('a/b/ü/secret'), primary.at('same'));
      fs.symlinkSync('/etc/missing', primary.at('outside'));
      fs.writeFileSync(primary.at('upload-shm'), 'not shared memory');
      await pair.promote();
      expect(await pair.replicated()).to.deep.equal(describeTree(primary.path));
      expect(primary.logged.join()).to.include('outside is a link to /etc/missing');
    },
  );

  it('sends no contents for a rename, and only the changed bytes of a file', async () => {
    const pair = newPair();
    const { primary, replica } = pair;
    fs.mkdirSync(primary.at('old'));
    fs.writeFileSync(primary.at('old/file'), randomBytes(9 * MIB));
    await pair.promote();
    await pair.cut();
    fs.writeFileSync(primary.at('old/file'), 'first', { flag: 'r+' });
    expect(await pair.cut(), 'the first change of a block').to.be.below(ENCODED_BLOCK + 300);
    await pair.replicated();
    const { ino } = fs.statSync(replica.at('old/file'));
    fs.renameSync(primary.at('old'), primary.at('new'));
    fs.renameSync(primary.at('new/file'), primary.at('new/other'));
    fs.writeFileSync(primary.at('new/other'), 'changed', { flag: 'r+' });
    expect(await pair.cut()).to.be.below(300);
    expect(await pair.replicated()).to.deep.equal(describeTree(primary.path));
    expect(fs.statSync(replica.at('new/other')).ino).to.equal(ino);
  });

  itDetecting('drops the staged part of a cut when its epoch ends', ['staged_bytes_stay'], async () => {
    const pair = newPair();
    fs.writeFileSync(pair.primary.at('file'), randomBytes(6 * MIB));
    await pair.promote();
    const before = await pair.replicated();
    fs.writeFileSync(pair.primary.at('file'), randomBytes(20 * MIB), { flag: 'r+' });
    for (const sent = pair.sent; pair.sent < sent + 12 * MIB;) {
      expect((await pair.step()).outcome).to.equal('partial');
    }
    await pair.promote(pair.replica);
    expect(describeTree(pair.primary.path)).to.deep.equal(before);
    const { store } = pair.primary.replica;
    expect([...store.contents.all()].map(([, { size }]) => size)).to.deep.equal([6 * MIB]);
  });

  it('commits a large overwrite that changes again while it is staged, also across a snapshot', async () => {
    const pair = newPair();
    const original = randomBytes(10 * MIB);
    fs.writeFileSync(pair.primary.at('file'), original);
    await pair.promote();
    await pair.replicated();
    fs.writeFileSync(pair.primary.at('file'), randomBytes(12 * MIB), { flag: 'r+' });
    for (const { sent } = pair; pair.sent === sent;) await pair.step();
    const snapshot = join(pair.top, 'snapshots', 'one.app');
    await pair.replica.replica.save(snapshot);
    await pair.replica.replica.load(snapshot);
    fs.writeFileSync(pair.primary.at('file'), original.subarray(0, 5 * MIB), { flag: 'r+' });
    expect(await pair.replicated()).to.deep.equal(describeTree(pair.primary.path));
  });

  itDetecting('replaces a known file that the cluster has changed since', ['rollback_by_stamp'], async () => {
    const pair = newPair();
    fs.writeFileSync(pair.primary.at('file'), 'one');
    await pair.promote();
    await pair.replicated();
    await pair.replica.service.release();
    fs.writeFileSync(pair.primary.at('file'), 'two');
    expect(await pair.replicated()).to.deep.equal(describeTree(pair.primary.path));
    expect(fs.readdirSync(pair.replica.state)).to.not.include.members(['discarded', 'before-1']);
  });

  it('discards unacknowledged writes, and sets aside all files that may be the user’s', async () => {
    const pair = newPair();
    const [first, second] = pair.machines;
    for (const machine of pair.machines) fs.writeFileSync(machine.at('same'), 'equal');
    fs.writeFileSync(first.at('config'), 'first');
    fs.writeFileSync(second.at('config'), 'second');
    fs.mkdirSync(second.at('uploads'));
    fs.writeFileSync(second.at('uploads/stranded'), 'photo');
    await pair.promote();
    const expected = await pair.replicated();
    expect(second.displaced('before-1')).to.deep.equal({ config: 'second', 'uploads/stranded': 'photo' });
    // Copying all of them back would overwrite the cluster's `config`.
    expect(second.logged.join()).to.include("do not overwrite the primary's files");

    fs.writeFileSync(first.at('unacknowledged'), 'lost');
    fs.writeFileSync(first.at('same'), 'not acknowledged');
    await pair.promote(second);
    await untilLater(first);
    fs.writeFileSync(first.at('config'), 'edited while stopped');
    expect(await pair.replicated()).to.deep.equal(expected);
    expect(first.displaced('discarded')).to.deep.equal({ same: 'not acknowledged' });
    expect(first.displaced('unreplicated/1')).to.deep.equal({ unacknowledged: 'lost' });
    expect(first.displaced('before-1')).to.deep.equal({ config: 'edited while stopped' });

    for (let i = 2; i <= 10; i++) {
      fs.writeFileSync(first.at('config'), `edit ${i} on a replica`);
      expect(await pair.replicated()).to.deep.equal(expected);
      expect(first.displaced(`before-${i}`)).to.deep.equal({ config: `edit ${i} on a replica` });
    }
    fs.writeFileSync(first.at('config'), 'one too many');
    expect(await first.follow().catch(String)).to.include('has changed files on this replica 10 times');
    expect(fs.readFileSync(first.at('config'), 'utf8')).to.equal('one too many');
  });

  it('sets aside an old directory that was moved into place while the node was stopped', async () => {
    const pair = newPair();
    const { replica } = pair;
    fs.mkdirSync(join(pair.top, 'backup'));
    fs.writeFileSync(join(pair.top, 'backup/photo'), 'the only copy');
    fs.mkdirSync(pair.primary.at('uploads'));
    await pair.promote();
    await pair.replicated();
    await replica.service.release();
    await untilLater(replica);
    fs.renameSync(join(pair.top, 'backup'), replica.at('uploads'));
    await replica.follow();
    expect(replica.displaced('before-1')).to.deep.equal({ 'uploads/photo': 'the only copy' });
  });

  it('sets aside a directory that replaced the replicated directory while the node was running', async () => {
    const pair = newPair();
    const { primary } = pair;
    await pair.promote();
    await pair.cut();
    fs.mkdirSync(join(pair.top, 'backup'));
    fs.writeFileSync(join(pair.top, 'backup/photo'), 'the only copy');
    fs.renameSync(primary.path, `${primary.path}.old`);
    fs.renameSync(join(pair.top, 'backup'), primary.path);
    await pair.promote();
    expect(primary.displaced('before-1')).to.deep.equal({ photo: 'the only copy' });
  });

  it('reports a problem for as long as a file does not fit on the replica', async () => {
    const pair = newPair();
    const { service, replica, settings } = pair.replica;
    await pair.promote();
    await pair.replicated();
    fs.writeFileSync(pair.primary.at('file'), 'contents');
    await pair.cut();
    const problem = async (): Promise<unknown> => (await service.status({ pids: [], entry: 0 })).problem;
    const seen: Promise<unknown>[] = [];
    replica.store.contents.read = () => {
      seen.push(problem());
      throw new Error('ENOSPC');
    };
    await service.follow(settings);
    for (let i = 0; i < 3; i++) await service.settle().catch(() => undefined);
    expect(await Promise.all(seen.slice(1, 3))).to.deep.equal(['ENOSPC', 'ENOSPC']);
    Reflect.deleteProperty(replica.store.contents, 'read');
    expect(await pair.replicated()).to.deep.equal(describeTree(pair.primary.path));
    expect(await problem()).to.equal(undefined);
  });

  it('replicates files without a watch at the inotify limit, and gives directories the watches of files', async () => {
    const pair = newPair();
    const { primary } = pair;
    await pair.promote();
    await withWatchLimit(async () => {
      for (let i = 0; i < 3; i++) {
        fs.mkdirSync(primary.at(`${i}/below`), { recursive: true });
        for (let j = 0; j < 4; j++) fs.writeFileSync(primary.at(`${i}/${j}`), 'upload');
        await pair.cut();
      }
      for (let i = 0; i < 12; i++) {
        fs.writeFileSync(primary.at(`${i % 3}/${i % 4}`), 'change', { flag: 'r+' });
        expect(await primary.service.isLatest()).to.equal(false);
        await pair.cut();
        expect(describeTree(await pair.exported())).to.deep.equal(describeTree(primary.path));
      }
    });
  });

  it('blocks cuts for as long as a directory cannot be watched', async () => {
    const pair = newPair();
    const { primary } = pair;
    await pair.promote();
    await pair.cut();
    await withWatchLimit(async () => {
      for (let i = 0; i < 8; i++) fs.mkdirSync(primary.at(`${i}`));
      expect(await pair.cut().catch(String)).to.include('sysctl -w fs.inotify.max_user_watches');
    });
    expect(await pair.replicated()).to.deep.equal(describeTree(primary.path));
  });

  it('follows the mode of a directory after it was renamed', async () => {
    const pair = newPair();
    const { primary } = pair;
    fs.mkdirSync(primary.at('old'));
    await pair.promote();
    await pair.cut();
    fs.renameSync(primary.at('old'), primary.at('new'));
    await pair.cut();
    fs.chmodSync(primary.at('new'), 0o700);
    expect(await pair.replicated()).to.deep.equal(describeTree(primary.path));
  });

  for (const [origin, place] of [
    ['moved in', 'before-1'],
    ['created', 'unreplicated/1'],
  ] as const) {
    it(`moves a file that was ${origin} and only partly replicated to ${place}`, async () => {
      const pair = newPair();
      const { primary } = pair;
      const outside = join(pair.top, 'archive');
      fs.writeFileSync(outside, randomBytes(6 * MIB));
      await pair.promote();
      do await pair.cut();
      while (Date.now() < fs.statSync(outside).birthtimeMs + 100);
      (origin === 'created' ? fs.copyFileSync : fs.renameSync)(outside, primary.at('archive'));
      for (const { sent } = pair; pair.sent === sent;) await pair.step();
      await pair.promote(pair.replica);
      await primary.follow();
      expect(primary.displaced(place)).to.have.keys('archive');
    });
  }

  it('sets aside the files that a blocked primary could not replicate', async () => {
    const pair = newPair();
    const { primary } = pair;
    await pair.promote();
    await pair.cut();
    await withWatchLimit(async () => {
      for (let i = 0; i < 8; i++) fs.mkdirSync(primary.at(`${i}`));
      fs.writeFileSync(primary.at('7/photo'), 'the only copy');
      await pair.cut().catch(String);
    });
    await pair.promote(pair.replica);
    await primary.follow();
    expect(primary.displaced('before-1')).to.deep.equal({ '7/photo': 'the only copy' });
  });

  it('neither replicates nor touches ignored paths, and takes the patterns from the log', async () => {
    const pair = newPair();
    const { primary, replica } = pair;
    primary.ignore = ['log/**', '*.pyc', '/local.ini'];
    for (const machine of pair.machines) {
      fs.mkdirSync(machine.at('log'));
      for (const name of ['log/out', 'x.pyc', 'local.ini']) {
        fs.writeFileSync(machine.at(name), `${machine.number}`);
      }
    }
    fs.mkdirSync(primary.at('sub'));
    fs.writeFileSync(primary.at('sub/local.ini'), 'shared');
    await pair.promote();
    await pair.replicated();
    fs.appendFileSync(primary.at('log/out'), 'more');
    expect(await pair.cut()).to.equal(0);
    const contents = ['log/out', 'x.pyc', 'local.ini', 'sub/local.ini'].map((name) =>
      fs.readFileSync(replica.at(name), 'utf8'),
    );
    expect(contents).to.deep.equal(['2', '2', '2', 'shared']);
    fs.renameSync(primary.at('log'), primary.at('archive'));
    await pair.replicated();
    expect(fs.readFileSync(replica.at('archive/out'), 'utf8')).to.equal('1more');
  });

  it('ignores only directories for a pattern with a trailing slash', async () => {
    const pair = newPair();
    const { primary, replica } = pair;
    primary.ignore = ['cache/'];
    for (const machine of pair.machines) {
      fs.mkdirSync(machine.at('cache'));
      fs.writeFileSync(machine.at('cache/page'), `${machine.number}`);
    }
    fs.mkdirSync(primary.at('uploads'));
    await pair.promote();
    await pair.replicated();
    fs.writeFileSync(primary.at('uploads/cache'), 'acknowledged');
    await pair.replicated();
    expect(fs.readFileSync(replica.at('uploads/cache'), 'utf8')).to.equal('acknowledged');
    expect(fs.readFileSync(replica.at('cache/page'), 'utf8')).to.equal('2');

    // Each name changes its type.
    fs.rmSync(primary.at('uploads/cache'));
    fs.renameSync(primary.at('cache'), primary.at('uploads/cache'));
    fs.writeFileSync(primary.at('cache'), 'file');
    await pair.replicated();
    expect(fs.readdirSync(replica.at('uploads'))).to.deep.equal([]);
    expect(fs.readFileSync(replica.at('cache'), 'utf8')).to.equal('file');
    expect(replica.displaced('before-1')).to.deep.equal({ 'cache/page': '2' });
  });

  it('sets aside a replica’s own file when its pattern is removed', async () => {
    const pair = newPair();
    const { primary, replica } = pair;
    primary.ignore = ['local.ini'];
    fs.writeFileSync(replica.at('local.ini'), 'the only copy');
    await pair.promote();
    await pair.replicated();
    await replica.service.release();
    await replica.follow();
    primary.ignore = [];
    await pair.promote();
    await pair.replicated();
    expect(replica.displaced('before-1')).to.deep.equal({ 'local.ini': 'the only copy' });
  });

  it('retains nothing after a planned switchover, even across a restart', async () => {
    const pair = newPair();
    const [first, second] = pair.machines;
    await pair.promote();
    fs.writeFileSync(first.at('file'), 'acknowledged');
    await pair.cut();
    // As with a racy timestamp, the final cut compares the file again and finds no difference.
    fs.chmodSync(first.at('file'), fs.statSync(first.at('file')).mode);
    const request = { has_output: false, is_held: false, is_final: true };
    let cut;
    do cut = await first.service.cut(request);
    while (cut.outcome !== 'complete');
    expect(cut.chunks).to.deep.equal([]);
    pair.primary = second;
    await pair.promote();
    await first.service.release();
    first.start();
    for (const [entry, value] of pair.log.entries()) first.replica.handle(value, 1, entry);
    fs.writeFileSync(second.at('file'), 'newer');
    expect(await pair.replicated()).to.deep.equal(describeTree(second.path));
    expect(fs.readdirSync(first.state).filter((name) => /discarded|before/.test(name))).to.deep.equal([]);
  });

  it('extends the marker while the program runs, without waiting for an event', async () => {
    const pair = newPair();
    const { service, state } = pair.primary;
    await pair.promote();
    await pair.cut();
    const before_ms = Date.now();
    await service.status({ pids: [2 ** 30], entry: 0 });
    expect(readDirectoryMarker(state)?.periods.at(-1)?.[1]).to.be.at.least(before_ms + 3_000);
    await service.release();
    expect(readDirectoryMarker(state)?.periods.at(-1)?.[1]).to.be.at.most(Date.now());
  });

  for (const [bytes, is_paused] of [
    [100_000, false],
    [2 * MIB, true],
  ] as const) {
    it(`${is_paused ? 'requests a' : 'requests no'} pause before the cut when a file grows by ${bytes} bytes`, async () => {
      const pair = newPair();
      await pair.promote();
      await pair.cut();
      fs.writeFileSync(pair.primary.at('upload'), randomBytes(bytes));
      await pair.primary.service.isLatest();
      expect(pair.primary.has_backlog).to.equal(is_paused);
    });
  }

  it('sets aside a file of 0.4.0 that differs from the store, although its stamp was recorded as equal', async () => {
    const pair = newPair();
    const { primary } = pair;
    fs.writeFileSync(primary.at('file'), 'acknowledged');
    await pair.promote();
    await pair.cut();
    await primary.service.cut({ has_output: false, is_held: false, is_final: true });
    await primary.service.release();
    const legacy = { ...readDirectoryMarker(primary.state), version: undefined };
    fs.writeFileSync(join(primary.state, 'marker'), JSON.stringify(legacy));
    for (const { replica } of pair.machines) {
      replica.store.contents.write(replica.store.table.child(1, 'file')!, 0, Buffer.from('missed'));
    }
    await primary.follow();
    expect(primary.displaced('before-1')).to.deep.equal({ file: 'acknowledged' });
  });

  it('ends the epoch if the directory is replaced', async () => {
    const pair = newPair();
    await pair.promote();
    await pair.cut();
    fs.renameSync(pair.primary.path, `${pair.primary.path}.old`);
    fs.mkdirSync(pair.primary.path);
    expect(await pair.cut().catch(String)).to.include('moved, deleted or replaced');
  });
});

await loadMutantTests(import.meta.url);
