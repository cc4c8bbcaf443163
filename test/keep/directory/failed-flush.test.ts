import { expect } from 'chai';
import * as fs from 'node:fs';
import { basename, join } from 'node:path';
import { disk } from '../../../src/journal/storage.js';
import { flushFiles } from '../../../src/keep/store/flush.js';
import { usePair } from './support.js';

describe('keep, directory: a failed flush', () => {
  const newPair = usePair();

  /** Runs `body` while the first `fsync` of a file named `name` fails, and `sync -f` does not report that. */
  async function failingOnce<T>(name: string, body: () => Promise<T>): Promise<T> {
    const handle = await fs.promises.open('/');
    const prototype = Object.getPrototypeOf(handle) as { sync: (this: { fd: number }) => Promise<void> };
    await handle.close();
    const [{ sync }, before] = [prototype, { ...disk }];
    disk.syncFileSystem = () => Promise.resolve(true);
    prototype.sync = function () {
      if (basename(fs.readlinkSync(`/proc/self/fd/${this.fd}`)) !== name) return sync.call(this);
      prototype.sync = sync;
      return Promise.reject(
        Object.assign(new Error('EIO: i/o error, fsync'), { code: 'EIO', syscall: 'fsync' }),
      );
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

  it('is not repeated to record the file as verified', async () => {
    const pair = newPair();
    const { primary, replica } = pair;
    await pair.promote();
    fs.writeFileSync(primary.at('file'), 'data');
    await pair.replicated();
    await failingOnce('file', () => replica.service.release());
    await replica.follow();
    await replica.service.release();
    const known = join(replica.state, 'known');
    const text = fs.existsSync(known) ? fs.readFileSync(known, 'utf8') : '';
    expect(text).to.not.include(`${fs.statSync(replica.at('file')).ino}/`);
    expect(replica.logged.join()).to.include('Check the disk');
  });
});
