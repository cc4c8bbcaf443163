import { expect } from 'chai';
import { join } from 'node:path';
import { mock } from 'node:test';
import { PrimaryEpoch, type PrimaryEpochOptions } from '../../src/keep/primary/epoch.js';
import { readMarker } from '../../src/keep/program/marker.js';
import { StrayDatabases } from '../../src/keep/program/stray-database.js';
import { Program } from '../../src/keep/program/supervisor.js';
import { WorkingFiles } from '../../src/keep/program/working-files.js';
import { stampAt } from '../../src/keep/sqlite/paths.js';
import { eventually } from '../support/process.js';
import { needsPython } from '../support/python.js';
import { useSqlite } from './support.js';

describe('keep, the epoch of a primary', function () {
  needsPython();
  this.timeout(60_000);
  const sqlite = useSqlite();

  /** Returns an epoch whose database has the empty table `t`. Its program is never started. */
  async function setUp(): Promise<{ path: string; epoch: PrimaryEpoch }> {
    const [path, directory, log] = [sqlite.path(), join(sqlite.directory, 'kept'), (): void => undefined];
    await sqlite.program.runAll(path, 'pragma journal_mode=wal', 'create table t (n)');
    const options: Partial<PrimaryEpochOptions> = {
      ...{
        number: 1,
        paths: [path],
        replica_dir: directory,
        log,
        hasOutput: () => false,
        isRunning: () => true,
      },
      cluster: () => ({ journal: 'j', entry: 0, is_only_copy: false }),
      files: new WorkingFiles({ paths: [path], replica_dir: directory, log, isOwn: () => true }),
      program: new Program('true', path, log),
      strays: new StrayDatabases({
        paths: () => [path],
        files: [path],
        ignored: [],
        run: 'true',
        pids: () => [],
      }),
    };
    return { path, epoch: new PrimaryEpoch(options as PrimaryEpochOptions) };
  }

  // After a crash, a database whose stamp is not in its marker is set aside for the user to review.
  it('updates the marker at each checkpoint, at any rate of commits and without commits', async () => {
    const { path, epoch } = await setUp();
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

      // A commit that takes a second on a busy machine is checkpointed immediately, as after an idle period.
      await eventually('a commit that is not checkpointed yet', async () => {
        await replicate(10_000);
        epoch.record('unconfirmed');
        const reader = epoch.capture.readers[0]!;
        // A request without frames stays pending, so the next commit would be checkpointed immediately too.
        return (reader.wal.uncopied > 0 && reader.requestCheckpoint()) || undefined;
      });
      await epoch.poll();
      expect(readMarker(path)).to.nested.include({ 'file.stamp': stampAt(path), state: 'unconfirmed' });
    } finally {
      epoch.close('superseded', false);
    }
  });

  it('does not let the start timeout expire while a migration is replicated', async () => {
    const { path, epoch } = await setUp();
    const timeout_ms = 60_000;
    let now_ms = performance.now();
    const isOverdueAfterTimeout = (): boolean | undefined => {
      now_ms += 2 * timeout_ms;
      const clock = mock.method(performance, 'now', () => now_ms);
      try {
        epoch.tick();
        return epoch.health?.is_overdue;
      } finally {
        clock.mock.restore();
      }
    };
    try {
      await epoch.poll();
      epoch.confirm();
      epoch.started({ ports: [], timeout_ms, onChange: () => undefined });
      epoch.beginCommand();
      await sqlite.program.run(path, 'insert into t values (1)');
      expect(await epoch.poll()).to.equal(1);
      expect(isOverdueAfterTimeout(), 'the migration has written').to.equal(false);
      expect(isOverdueAfterTimeout(), 'the log has not accepted its commit yet').to.equal(false);
      epoch.confirm();
      expect(await epoch.poll()).to.equal(0);
      // The checkpoint of the replicated commit can count as a write.
      isOverdueAfterTimeout();
      expect(isOverdueAfterTimeout(), 'nothing is written or replicated').to.equal(true);
    } finally {
      epoch.close('superseded', false);
    }
  });
});
