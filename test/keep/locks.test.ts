import { expect } from 'chai';
import { attach, detach } from '../../src/keep/sqlite/attach.js';
import { eventually } from '../support/process.js';
import { useSqlite } from './support.js';
import { needsPython } from '../support/python.js';

describe('keep, the locks on a replicated database', () => {
  needsPython();
  const sqlite = useSqlite();

  it('allow a checkpoint only once all commits are read and replicated', async () => {
    const path = sqlite.path();
    const { program } = sqlite;
    await program.runAll(path, 'pragma journal_mode=wal', 'create table t (v)', 'insert into t values (1)');
    const files = attach(path, false);
    const { hold, index } = files;
    const { salts, frames } = index;
    const checkpointer = sqlite.another();
    const checkpoint = checkpointer.run(path, 'pragma wal_checkpoint(full)');
    // The checkpoint has started once other writers are locked out.
    await eventually('a checkpoint', async () => {
      const no_wait = { name: 'hasty', timeout_s: 0 };
      const is_locked = await program.run(path, 'begin immediate', no_wait).then(
        () => false,
        () => true,
      );
      if (!is_locked) await program.run(path, 'rollback', no_wait);
      return is_locked || undefined;
    });
    await program.close(path, 'hasty');
    const step = (read: number, is_logged: boolean): boolean => {
      for (let i = 0; i < 5; i++) hold.yieldToCheckpoint(salts, read, is_logged);
      return hold.isHolding;
    };
    expect(step(frames, false), 'while a commit is not replicated').to.equal(true);
    expect(step(frames - 1, true), 'while a frame is not read').to.equal(true);
    expect(step(frames, true), 'once all commits are replicated').to.equal(false);
    expect(await checkpoint).to.deep.equal([[0, frames, frames]]);
    expect(step(frames, true), 'afterwards').to.equal(true);
    detach(path, files);
    await checkpointer.kill();
    await program.close(path);
  });
});
