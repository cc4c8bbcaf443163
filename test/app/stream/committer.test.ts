import { expect } from 'chai';
import { isCommitDue, type CommitBacklog } from '../../../src/app/stream/committer.js';

/** One small entry has arrived in the two seconds since a checkpoint with a full response cache. */
const TRICKLE: CommitBacklog = {
  elapsed_ms: 2_000,
  work_ms: 0,
  log_bytes: 200,
  checkpoint_bytes: 16e6,
  checkpoint_ms: 50,
  lacks_checkpoint: false,
};

const CASES: readonly (readonly [title: string, backlog: Partial<CommitBacklog>, is_due: boolean])[] = [
  ['a large checkpoint for little log', {}, false],
  ['a small checkpoint', { checkpoint_bytes: 10_000 }, true],
  ['as much log as the checkpoint has', { log_bytes: 16e6 }, true],
  ['a second of work', { work_ms: 1_000 }, true],
  ['an entry that has waited for ten minutes', { elapsed_ms: 600_000 }, true],
  ['an idle application', { elapsed_ms: 600_000, log_bytes: 0 }, false],
  ['an idle application without a checkpoint', { log_bytes: 0, lacks_checkpoint: true }, true],
  ['a second commit within a second', { elapsed_ms: 900, log_bytes: 16e6, lacks_checkpoint: true }, false],
  ['more than a twentieth of the time in checkpoints', { work_ms: 2_000, checkpoint_ms: 200 }, false],
];

describe('the routine commits of an application', () => {
  for (const [title, backlog, is_due] of CASES) {
    it(`${is_due ? 'are' : 'are not'} due for ${title}`, () => {
      expect(isCommitDue({ ...TRICKLE, ...backlog })).to.equal(is_due);
    });
  }
});
