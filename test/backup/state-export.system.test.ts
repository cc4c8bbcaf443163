import { existsSync, mkdtempSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { expect } from 'chai';
import { exportState } from '../../src/backup/state-export.js';
import { describeError } from '../../src/common/errors.js';
import { PROJECT } from '../support/project.js';
import { useTempDirectory } from '../support/temp-directory.js';
import { mockBackup } from './mock-backup.js';

const APP = `${process.execPath} ${PROJECT}dist/test/support/database-app.js`;

describe("the export of an application's state", () => {
  const directory = useTempDirectory();
  const file = (): string => join(directory(), 'state.db');

  /** Resolves to the last entry of the state, or to the error message. */
  async function exported(traits: string, entry?: number): Promise<number | string> {
    const backup = await mockBackup(directory(), ['open ann', 'open bob', 'close ann']);
    const app = `env -C ${mkdtempSync(join(directory(), 'app-'))} ${APP} ${traits}`;
    const scratch = mkdtempSync(join(directory(), 'scratch-'));
    return exportState(
      backup,
      { file: file(), app, version: undefined, entry },
      scratch,
      () => undefined,
    ).then((state) => state.entry, describeError);
  }

  it('writes a private file with the state after the given entry, also for a database in the working directory', async () => {
    expect(await exported('', 1)).to.equal(1);
    expect(statSync(file()).mode & 0o777).to.equal(0o600);
    const database = new DatabaseSync(file(), { readOnly: true });
    const names = database.prepare('select name from accounts order by id').all();
    database.close();
    expect(names.map(({ name }) => name)).to.deep.equal(['ann', 'bob']);
  });

  it('writes no state that depends on the clock', async () => {
    expect(await exported('private clock')).to.include('two replays differ in table accounts');
    expect(existsSync(file())).to.equal(false);
  });

  it('refuses an entry after the end of the log', async () => {
    expect(await exported('private', 3)).to.include('the last entry is 2');
  });

  it('does not replace a file that has appeared meanwhile', async () => {
    writeFileSync(file(), 'other');
    expect(await exported('private')).to.include('exists');
    expect(statSync(file()).size).to.equal(5);
  });
});
