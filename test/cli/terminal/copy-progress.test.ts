import { expect } from 'chai';
import { warningsOf } from '../../../src/cli/terminal/status-details.js';
import { TimeEstimate } from '../../../src/common/time-estimate.js';
import type { AgentStatus } from '../../../src/index.js';

describe('the progress of long copies', () => {
  it('estimates the remaining time from the average rate, and starts again after a restart', () => {
    let now_ms = 0;
    const estimate = new TimeEstimate(() => (now_ms += 1_000));
    const remaining = [10, 10, 30, 0, 50].map((done) => estimate.remaining_ms(done, 100));
    expect(remaining).to.deep.equal([undefined, undefined, 7_000, undefined, 1_000]);
  });

  it('shows the amount and the remaining time of an adoption and of a snapshot in the status', () => {
    const rest = { total_bytes: 4 * 2 ** 30, remaining_ms: 180_000 };
    const lineOf = (status: object): string | undefined =>
      warningsOf({ address: 'a:1', ...status } as AgentStatus, () => true)[0];
    expect(lineOf({ kept: { copy: { kind: 'adoption', done_bytes: 2 ** 30, ...rest } } })).to.equal(
      'a:1 is replicating the files for the first time: 1 GiB of 4 GiB, 3 min left',
    );
    expect(lineOf({ snapshots: { coming: { entry: 9, bytes: 2 ** 30, ...rest } } })).to.equal(
      'a:1 is receiving a snapshot: 1 GiB of 4 GiB, 3 min left',
    );
  });
});
