import { expect } from 'chai';
import { join } from 'node:path';
import { DatabaseMonitor } from '../../src/keep/databases/node/database-monitor.js';
import type { ControlClient } from '../../src/keep/replica/control.js';
import { useTempDirectory } from '../support/temp-directory.js';

describe('keep, the checks before a cut of --keep FILE', () => {
  const directory = useTempDirectory();

  /** Blocks a check for a stray database, which then leaves the search, as at the program's exit. */
  async function checkAfterStray(has_output: boolean): Promise<unknown> {
    const path = join(directory(), 'app.db');
    let has_stray = true;
    const monitor = new DatabaseMonitor({
      paths: [path],
      control: { request: () => Promise.resolve([]) } as unknown as ControlClient,
      findStray: () => (has_stray ? { path: '/elsewhere/app.db', instead_of: path } : undefined),
      hasOutput: () => has_output,
      namespacePid: () => undefined,
      pids: () => [],
      onPinned: () => undefined,
      onAllOpened: () => undefined,
    });
    expect((await monitor.check('now', true))?.reason).to.include('/elsewhere/app.db');
    has_stray = false;
    return monitor.check('now', true).catch(String);
  }

  it('never release output that has waited for a stray database', async () => {
    expect(await checkAfterStray(true)).to.include('discarding the withheld responses');
  });

  it('continue after a stray for which no output has waited', async () => {
    expect(await checkAfterStray(false)).to.equal(undefined);
  });
});
