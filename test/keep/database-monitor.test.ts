import { expect } from 'chai';
import { copyFileSync, existsSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseMonitor } from '../../src/keep/databases/node/database-monitor.js';
import type { ControlClient } from '../../src/keep/replica/control.js';
import { useTempDirectory } from '../support/temp-directory.js';

describe('keep, the checks before a cut of --keep FILE', () => {
  const directory = useTempDirectory();

  /** Returns a monitor of a missing `app.db`, whose search finds `app.db.tmp` for as long as that exists. */
  function setUp(has_output: boolean) {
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
      pids: () => [],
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
