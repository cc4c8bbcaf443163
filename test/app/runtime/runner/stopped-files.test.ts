import { chmodSync, mkdirSync, readdirSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import {
  recordStoppedFiles,
  setChangedFilesAside,
} from '../../../../src/app/runtime/runner/stopped-files.js';
import { ApplicationMetadata } from '../../../../src/journal/application-metadata.js';
import { disk } from '../../../../src/journal/storage.js';
import { useTempDirectory } from '../../../support/temp-directory.js';

const NOBODY = 65_534;

describe("the application's files of a stopped node", () => {
  const directory = useTempDirectory();

  /** `app-files` is a link to `real`, whose database is edited after the stop. */
  async function stopAndEdit(): Promise<{ path: string; real: string; note: ApplicationMetadata }> {
    const path = join(directory(), 'app-files');
    const real = join(directory(), 'other-disk');
    mkdirSync(join(real, 'blobs'), { recursive: true });
    symlinkSync(real, path);
    writeFileSync(join(path, 'app.db'), 'rows');
    const note = await ApplicationMetadata.open(disk, directory());
    await recordStoppedFiles({ path }, note);
    writeFileSync(join(path, 'app.db'), 'other rows');
    return { path, real, note };
  }

  async function start(path: string): Promise<ApplicationMetadata> {
    const note = await ApplicationMetadata.open(disk, directory());
    await setChangedFilesAside({ path }, note, () => undefined);
    return note;
  }

  it('leave their directory in place, with the access that the operator has granted', async () => {
    const { path, real } = await stopAndEdit();
    chmodSync(real, 0o770);
    const { ino, mode } = statSync(real);
    await start(path);
    expect(statSync(real)).to.include({ ino, mode });
    expect(readdirSync(path)).to.eql([]);
    expect(readdirSync(`${real}.changed`)).to.have.members(['app.db', 'blobs']);
  });

  it('count as foreign once moved, so that a token stored elsewhere does not resume without them', async () => {
    const { path } = await stopAndEdit();
    expect((await start(path)).files).to.equal('foreign');
  });

  it('are all kept if a start ends while it moves them', async () => {
    const { path, real, note } = await stopAndEdit();
    const keep = note.keep.bind(note);
    // A directory of that name makes the move of the database fail, after that of `blobs`.
    const obstacle = join(`${real}.changed`, 'app.db');
    note.keep = (change) => keep(change).then(() => void mkdirSync(obstacle, { recursive: true }));
    const error = await setChangedFilesAside({ path }, note, () => undefined).catch(String);
    expect(error).to.include(`Move them out of ${path}`);
    rmSync(obstacle, { recursive: true });
    await start(path);
    expect(readdirSync(`${real}.changed`)).to.have.members(['app.db', 'blobs']);
  });

  it("do not prevent a start after the operator has given them to the application's user", async () => {
    const { path, real, note } = await stopAndEdit();
    note.keep = () => Promise.resolve();
    const is_root = process.geteuid?.() === 0;
    chmodSync(real, 0);
    if (is_root) process.seteuid?.(NOBODY);
    try {
      await setChangedFilesAside({ path }, note, () => undefined);
    } finally {
      if (is_root) process.seteuid?.(0);
      chmodSync(real, 0o700);
    }
    expect(readdirSync(path)).to.include('app.db');
  });
});
