import { expect } from 'chai';
import * as fs from 'node:fs';
import { basename, join } from 'node:path';
import { disk } from '../../../src/journal/storage.js';
import { flushFiles } from '../../../src/keep/store/flush.js';
import { eventually } from '../../support/process.js';
import { usePair, type Machine, type Pair } from './support.js';

describe('keep, directory: a failed flush', () => {
  const newPair = usePair();

  /** Runs `body` while the first `fsync` of a file named `name` fails, and `sync -f` does not report that. */
  async function failingOnce<T>(
    name: string,
    body: () => Promise<T>,
    duringFlush?: () => Promise<unknown>,
  ): Promise<T> {
    const handle = await fs.promises.open('/');
    const prototype = Object.getPrototypeOf(handle) as { sync: (this: { fd: number }) => Promise<void> };
    await handle.close();
    const [{ sync }, before] = [prototype, { ...disk }];
    disk.syncFileSystem = () => Promise.resolve(true);
    prototype.sync = async function () {
      if (basename(fs.readlinkSync(`/proc/self/fd/${this.fd}`)) !== name) return sync.call(this);
      prototype.sync = sync;
      await duringFlush?.();
      throw Object.assign(new Error('EIO: i/o error, fsync'), { code: 'EIO', syscall: 'fsync' });
    };
    try {
      return await body();
    } finally {
      prototype.sync = sync;
      Object.assign(disk, before);
    }
  }

  it('fails a restore', async () => {
    const pair = newPair();
    await pair.promote();
    fs.mkdirSync(pair.primary.at('a'));
    fs.writeFileSync(pair.primary.at('a', 'file'), 'data');
    await pair.replicated();
    expect(await failingOnce('file', () => pair.exported().catch(String))).to.include('EIO');
  });

  it('is detected among many files', async () => {
    const { top } = newPair();
    const paths = Array.from({ length: 201 }, (_, i) => join(top, `file-${i}`));
    for (const path of paths) fs.writeFileSync(path, '');
    expect(await failingOnce('file-200', () => flushFiles(top, paths, String).catch(String))).to.include(
      'EIO',
    );
  });

  /** Returns a pair whose replica has written a file, and the path of that file. */
  async function withFile(): Promise<[Pair, string]> {
    const pair = newPair();
    await pair.promote();
    fs.writeFileSync(pair.primary.at('file'), 'data');
    await pair.cut();
    await pair.replica.follow();
    return [pair, pair.replica.at('file')];
  }

  /** The page cache hides the lost writeback from a comparison, so only a new file is known to be intact. */
  async function expectRewritten(path: string, act: () => Promise<void>): Promise<void> {
    const before = await fs.promises.open(path);
    try {
      await act();
      expect((await before.stat()).nlink, 'names of the unflushed file').to.equal(0);
      expect(fs.readFileSync(path, 'utf8')).to.equal('data');
    } finally {
      await before.close();
    }
  }

  /** Resolves when the periodic flush of a replica's file has failed, after `meanwhile`. */
  function failFlush(machine: Machine, path: string, meanwhile?: () => Promise<unknown>): Promise<void> {
    const flush = async (): Promise<void> => {
      await machine.service.status({ pids: [], entry: 0 });
      await eventually('the warning', () => machine.logged.find((line) => line.includes('Check the disk')));
    };
    return failingOnce(basename(path), flush, meanwhile);
  }

  it(`makes a replica write the file again`, async () => {
    const [{ replica }, path] = await withFile();
    await expectRewritten(path, async () => {
      await failFlush(replica, path);
      await replica.follow();
    });
  });

  it(`ends the epoch of a promotion that has overtaken it`, async () => {
    const [pair, path] = await withFile();
    const machine = pair.replica;
    await expectRewritten(path, async () => {
      await failFlush(machine, path, () => pair.promote(machine));
      expect(await pair.step().catch(String)).to.include('Check the disk');
      await pair.promote(machine);
    });
  });

  it(`is not repeated to record the file as verified`, async () => {
    const [{ replica }, path] = await withFile();
    const { ino } = fs.statSync(path);
    await expectRewritten(path, async () => {
      await failingOnce(basename(path), () => replica.service.release());
      await replica.follow();
      await replica.service.release();
    });
    const known = fs.readFileSync(join(replica.state, 'known'), 'utf8');
    expect(known).to.not.match(new RegExp(`^${ino}/`, 'm'));
  });
});
