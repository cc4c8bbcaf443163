import { expect } from 'chai';
import { attach, detach } from '../../src/keep/sqlite/attach.js';
import { eventually } from '../support/process.js';
import { useSqlite } from './support.js';
import { needsPython } from '../support/python.js';

describe('keep, the locks of a followed database', () => {
  needsPython();
  const sqlite = useSqlite();

  it('let a checkpoint pass only if nothing was committed that was not read', async () => {
    const path = sqlite.path();
    const { program } = sqlite;
    await program.runAll(path, 'pragma journal_mode=wal', 'create table t (v)', 'insert into t values (1)');
    const files = attach(path, false);
    const { hold, index } = files;
    const { salts, frames } = index;
    const patient = sqlite.another();
    const checkpoint = patient.run(path, 'pragma wal_checkpoint(full)');
    // It has begun when nobody else can write.
    await eventually('a checkpoint', async () => {
      const hasty = { name: 'hasty', timeout_s: 0 };
      const isLocked = await program.run(path, 'begin immediate', hasty).then(
        () => false,
        () => true,
      );
      if (!isLocked) await program.run(path, 'rollback', hasty);
      return isLocked || undefined;
    });
    await program.close(path, 'hasty');
    const step = (read: number, is_logged: boolean): boolean => {
      for (let i = 0; i < 5; i++) hold.yieldToCheckpoint(salts, read, is_logged);
      return hold.isHolding;
    };
    expect(step(frames, false), 'when the log lacks something').to.equal(true);
    expect(step(frames - 1, true), 'when a frame was not read').to.equal(true);
    expect(step(frames, true), 'when all is in the log').to.equal(false);
    expect(await checkpoint).to.deep.equal([[0, frames, frames]]);
    expect(step(frames, true), 'afterwards').to.equal(true);
    detach(path, files);
    await patient.kill();
    await program.close(path);
  });
});
