import { expect } from 'chai';
import { AppFailures } from '../../../src/app/runtime/app-failures.js';
import type { AppProblem } from '../../../src/app/stream/app-problem.js';
import { entry } from '../../../src/core/types/ids.js';

/** A leader, which is the only node that runs the application unless `is_everywhere` is set. */
class Leader {
  readonly failures = new AppFailures();
  is_everywhere = false;

  stepsDown(kind: AppProblem['kind'], at: number, led_ms = 0): boolean {
    return this.failures.isReason({ kind, entry: entry(at), text: '' }, led_ms, this.is_everywhere);
  }
}

describe('the application failures that cause a step-down', () => {
  it('include the first exit if the followers run the application too', () => {
    const leader = new Leader();
    leader.is_everywhere = true;
    expect([leader.stepsDown('exited', 5), leader.stepsDown('exited', 5)]).to.deep.equal([true, false]);
  });

  it('include only the second exit at an entry if a restart is as fast as a failover', () => {
    const leader = new Leader();
    expect([5, 6, 6, 6].map((at) => leader.stepsDown('exited', at))).to.deep.equal([
      false,
      false,
      true,
      false,
    ]);
  });

  it('include the same exit again after a stay that doubles, unless followers run the application', () => {
    const leader = new Leader();
    const stay_s = (): number | undefined =>
      [0, 10, 20, 40, 80, 160].find((led_s) => leader.stepsDown('exited', 5, 1000 * led_s));
    leader.stepsDown('exited', 5);
    expect(Array.from({ length: 6 }, stay_s)).to.deep.equal([0, 20, 40, 80, 160, 160]);
    leader.is_everywhere = true;
    expect(stay_s()).to.equal(undefined);
  });

  it('include one hang per replay, so that a replay with several slow entries finishes', () => {
    const leader = new Leader();
    const replay_end = entry(10);
    expect(leader.stepsDown('hanging', 2)).to.equal(true);
    leader.failures.onProcessed(entry(2), replay_end);
    expect(leader.stepsDown('hanging', 6)).to.equal(false);
    leader.failures.onProcessed(entry(9), replay_end);
    expect(leader.stepsDown('hanging', 12)).to.equal(true);
  });

  it('exclude those on a follower', () => {
    const problem: AppProblem = { kind: 'hanging', entry: entry(2), text: '' };
    expect(new AppFailures().isReason(problem, undefined, true)).to.equal(false);
  });
});
