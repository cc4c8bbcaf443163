import { expect } from 'chai';
import { join } from 'node:path';
import { PrimaryEpoch, type PrimaryEpochOptions } from '../../src/keep/primary/epoch.js';
import { readMarker } from '../../src/keep/program/marker.js';
import { WorkingFiles } from '../../src/keep/program/working-files.js';
import { stampAt } from '../../src/keep/sqlite/paths.js';
import { eventually } from '../support/process.js';
import { needsPython } from '../support/python.js';
import { useSqlite } from './support.js';

describe('keep, the marker of a primary', function () {
  needsPython();
  this.timeout(60_000);
  const sqlite = useSqlite();

  // After a crash, a database whose stamp is not in its marker is set aside for the user to review.
  it('follows each checkpoint, at any rate of commits and without commits', async () => {
    const [path, folder, log] = [sqlite.path(), join(sqlite.folder, 'kept'), (): void => undefined];
    await sqlite.program.runAll(path, 'pragma journal_mode=wal', 'create table t (n)');
    const options: Partial<PrimaryEpochOptions> = {
      ...{ number: 1, paths: [path], folder, log, hasOutput: () => false },
      cluster: () => ({ journal: 'j', entry: 0, is_only_copy: false }),
      files: new WorkingFiles({ paths: [path], folder, log, isOwn: () => true }),
    };
    const epoch = new PrimaryEpoch(options as PrimaryEpochOptions);
    const replicate = async (bytes: number): Promise<void> => {
      await sqlite.program.run(path, `insert into t values (randomblob(${bytes}))`);
      for (let i = 0; i < 200; i++) epoch.confirm();
      await epoch.poll();
      epoch.confirm();
    };
    try {
      epoch.prepared();
      await replicate(1);
      const before = stampAt(path);
      await replicate(2_500_000);
      expect(readMarker(path)?.file?.stamp).to.equal(stampAt(path)).and.not.equal(before);

      // A commit that takes a second on a busy machine is checkpointed at once, as after an idle period.
      await eventually('a commit that is not checkpointed yet', async () => {
        await replicate(10_000);
        epoch.record('unconfirmed');
        return epoch.capture.readers[0]?.requestCheckpoint() === true || undefined;
      });
      await epoch.poll();
      expect(readMarker(path)).to.nested.include({ 'file.stamp': stampAt(path), state: 'unconfirmed' });
    } finally {
      epoch.close('superseded', false);
    }
  });
});
