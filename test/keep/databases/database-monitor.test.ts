import { expect } from 'chai';
import {
  closeSync,
  copyFileSync,
  existsSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { DatabaseMonitor } from '../../../src/keep/databases/node/database-monitor.js';
import type { ControlClient } from '../../../src/keep/replica/control.js';
import { useTempDirectory } from '../../support/temp-directory.js';

describe('keep, the checks before a cut of --keep FILE', () => {
  const directory = useTempDirectory();

  /** Returns a monitor of a missing `app.db`, whose search finds `app.db.tmp` for as long as that exists. */
  function setUp(has_output: boolean, pids: number[] = []) {
    const path = join(directory(), 'app.db');
    const stray = `${path}.tmp`;
    const request = (_: string, { pin }: { pin: number[] }) =>
      Promise.resolve([{ is_pinned: pin.length > 0 }]);
    const monitor = new DatabaseMonitor({
      paths: [path],
      control: { request } as unknown as ControlClient,
      findStray: () => (existsSync(stray) ? { path: stray, instead_of: path } : undefined),
      hasOutput: () => has_output,
      namespacePid: () => undefined,
      pids: () => pids,
      onPinned: () => undefined,
      onAllOpened: () => undefined,
    });
    return { monitor, path, stray };
  }

  /** Blocks a check for a stray database, and checks again after `remove` has taken it out of the search. */
  async function checkAfterStray(
    has_output: boolean,
    remove = (stray: string, _path: string) => rmSync(stray),
  ): Promise<unknown> {
    const { monitor, path, stray } = setUp(has_output);
    writeFileSync(stray, 'data');
    expect((await monitor.check('now', true))?.reason).to.include(stray);
    remove(stray, path);
    return monitor.check('now', true).catch(String);
  }

  it('continue if the stray is renamed to the replicated database', async () => {
    expect(await checkAfterStray(true, renameSync)).to.equal(undefined);
  });

  for (const has_output of [true, false]) {
    it(`end the epoch if a renamed stray has left its WAL, ${has_output ? 'with' : 'without'} waiting output`, async () => {
      const renameWithoutWal = (stray: string, path: string): void => {
        writeFileSync(`${stray}-wal`, 'commits');
        renameSync(stray, path);
      };
      expect(await checkAfterStray(has_output, renameWithoutWal)).to.include('app.db.tmp-wal');
    });
  }

  it('end the epoch if a connection from before the rename creates a WAL with the old name', async () => {
    const { monitor, path, stray } = setUp(true);
    writeFileSync(stray, 'data');
    await monitor.check('now', true);
    renameSync(stray, path);
    await monitor.check('now', true);
    expect(monitor.is_clear).to.equal(true);
    writeFileSync(`${stray}-wal`, 'commits');
    expect(monitor.is_clear).to.equal(false);
    expect(await monitor.check('now', true).catch(String)).to.include('app.db.tmp-wal');
  });

  it('do not take a failed search for that WAL as its absence', async () => {
    const { monitor, path, stray } = setUp(true);
    writeFileSync(stray, 'data');
    await monitor.check('now', true);
    renameSync(stray, path);
    // A link to itself makes `stat` fail.
    symlinkSync(`${stray}-wal`, `${stray}-wal`);
    expect(await monitor.check('now', true).catch(String)).to.include('ELOOP');
  });

  describe('if a database that this process has open is renamed before it counts as a stray', () => {
    const descriptors: number[] = [];
    afterEach(() => {
      for (const fd of descriptors.splice(0)) closeSync(fd);
    });

    /** Opens `data.db` and its files with these suffixes. The search for strays does not find it. */
    function setUpOpen(...suffixes: string[]) {
      const old = join(directory(), 'data.db');
      for (const suffix of ['', ...suffixes]) descriptors.push(openSync(old + suffix, 'w'));
      writeFileSync(old, 'data');
      return { ...setUp(false, [process.pid]), old };
    }

    const followUps = {
      'the WAL remains': () => undefined,
      'the WAL is deleted': (old: string) => rmSync(`${old}-wal`),
      'the old name is used again': (old: string) => writeFileSync(old, ''),
    };
    for (const [title, followUp] of Object.entries(followUps)) {
      it(`end the epoch, if ${title}`, async () => {
        const { monitor, path, old } = setUpOpen('-wal', '-shm');
        renameSync(old, path);
        followUp(old);
        expect(await monitor.check('now', true).catch(String)).to.include('data.db-wal');
      });
    }

    it('end the epoch if it is moved to another file system, and save its WAL from the restart', async () => {
      const { monitor, path, old } = setUpOpen('-wal', '-shm');
      writeFileSync(`${old}-wal`, 'commits');
      copyFileSync(old, path);
      rmSync(old);
      expect(await monitor.check('now', true).catch(String)).to.include(`saved as ${old}-wal.saved-1`);
      rmSync(`${old}-wal`);
      expect(readFileSync(`${old}-wal.saved-1`, 'utf8')).to.equal('commits');
    });

    it('end the epoch if it is moved to another file system together with its WAL', async () => {
      const { monitor, path, old } = setUpOpen('-wal', '-shm');
      for (const suffix of ['', '-wal', '-shm']) {
        copyFileSync(old + suffix, path + suffix);
        rmSync(old + suffix);
      }
      expect(await monitor.check('now', true).catch(String)).to.include('data.db-wal');
    });

    it('withhold responses, and do not restart the program, while its WAL cannot be saved', async () => {
      // The name of the WAL has no room for a suffix.
      const old = join(directory(), 'x'.repeat(250));
      for (const suffix of ['', '-wal', '-shm']) descriptors.push(openSync(old + suffix, 'w'));
      writeFileSync(old, 'data');
      const { monitor, path } = setUp(true, [process.pid]);
      renameSync(old, path);
      expect((await monitor.check('now', true))?.reason).to.include('cannot be saved');
      expect(monitor.is_clear).to.equal(false);
    });

    it('end the epoch once the switch to WAL mode causes a WAL with the old name', async () => {
      const { monitor, path, old } = setUpOpen();
      await monitor.check('now', true);
      renameSync(old, path);
      expect(await monitor.check('now', true)).to.equal(undefined);
      writeFileSync(`${old}-wal`, 'commits');
      expect(await monitor.check('now', true).catch(String)).to.include('data.db-wal');
    });

    it('continue beside an unrelated file whose name ends with -wal', async () => {
      const { monitor, path, old } = setUpOpen('.queue-wal');
      renameSync(old, path);
      expect(await monitor.check('now', true)).to.equal(undefined);
    });
  });

  it('continue if the stray is renamed while a check waits for the replica process', async () => {
    const { monitor, path, stray } = setUp(true);
    writeFileSync(stray, 'data');
    await monitor.check('now', true);
    const checking = monitor.check('now', true);
    renameSync(stray, path);
    expect(await checking).to.deep.equal({});
    expect(await monitor.check('now', true)).to.equal(undefined);
  });

  it('do not take a copy of the stray for that rename', async () => {
    const replace = (stray: string, path: string): void => {
      copyFileSync(stray, path);
      rmSync(stray);
    };
    expect(await checkAfterStray(true, replace)).to.include('discarding the withheld responses');
  });

  it('never release output that has waited for a stray database', async () => {
    expect(await checkAfterStray(true)).to.include('discarding the withheld responses');
  });

  it('continue after a stray for which no output has waited', async () => {
    expect(await checkAfterStray(false)).to.equal(undefined);
  });
});
