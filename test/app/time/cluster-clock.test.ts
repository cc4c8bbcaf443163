import { expect } from 'chai';
import type { LoggedTime } from '../../../src/core/state/learner-state.js';
import { agentIndex } from '../../../src/core/types/ids.js';
import { ClusterClock } from '../../../src/app/time/cluster-clock.js';

const DAY_MS = 24 * 3600 * 1000;
const NOON_MS = 1797854400000;

/** The `ClusterClock` of node 0, with a manual wall clock and monotonic clock. */
class Fixture {
  steady_ms = 500;
  wall_ms = NOON_MS;
  logged: LoggedTime | undefined;
  readonly clock: ClusterClock;

  constructor(voters = 3) {
    this.clock = new ClusterClock({
      self: agentIndex(0),
      voters: () => Array.from({ length: voters }, (_, i) => agentIndex(i)),
      logged: () => this.logged,
      now_ms: () => this.steady_ms,
      wall_ms: () => this.wall_ms,
    });
  }

  /** Advances time and delivers the peers' clocks, as offsets from the true time. Returns the cluster time's offset. */
  pass(ms: number, ...ahead_ms: readonly (number | undefined)[]): number {
    this.steady_ms += ms;
    this.wall_ms += ms;
    ahead_ms.forEach((ahead, i) => {
      if (ahead !== undefined) this.clock.record(agentIndex(i + 1), this.right_ms + ahead);
    });
    return this.clock.time_ms - this.right_ms;
  }

  get right_ms(): number {
    return NOON_MS + this.steady_ms - 500;
  }
}

describe('the cluster clock (spec.md, "Time")', () => {
  it('uses the median of the clocks that agree, even if its own is wrong', () => {
    const one = new Fixture();
    expect(one.pass(100, 300, 700)).to.equal(300);
    one.wall_ms += DAY_MS;
    expect(one.pass(5_000, 300, 700)).to.equal(300);
    expect(one.clock.ahead_ms(agentIndex(0))).to.equal(DAY_MS - 300);
    expect(one.clock.ahead_ms(agentIndex(2))).to.equal(400);
    expect(one.clock.ahead_ms(agentIndex(7))).to.equal(undefined);
  });

  it('keeps its offset if no majority agrees or the peers stop reporting', () => {
    const one = new Fixture();
    one.pass(0, 10, 20);
    one.wall_ms += 5_000;
    expect(one.pass(2_000, -5_000, undefined)).to.equal(10);
    expect(one.pass(20_000)).to.equal(10);
    expect(one.clock.ahead_ms(agentIndex(1)), 'an expired report').to.equal(undefined);
  });

  it('uses the logged time without a quorum of clocks, and the slowest clock until a majority agrees', () => {
    const one = new Fixture();
    one.wall_ms += DAY_MS;
    one.logged = { began_ms: 0, now_ms: NOON_MS - DAY_MS };
    expect(one.pass(0)).to.equal(-DAY_MS);
    expect(one.clock.is_set).to.equal(false);
    expect(one.clock.ahead_ms(agentIndex(0))).to.equal(undefined);
    expect(one.pass(0, 200)).to.equal(200);
    expect(one.clock.is_set).to.equal(true);
    expect(one.pass(0, undefined, 500)).to.equal(200);
    const other = new Fixture();
    other.logged = { began_ms: 0, now_ms: NOON_MS - 60_000 };
    expect(other.pass(0, -DAY_MS)).to.equal(-60_000);
    expect(other.pass(1_000, -DAY_MS, 0), 'the third clock is known').to.equal(0);
  });

  it('follows the local clock in a single-node cluster', () => {
    const one = new Fixture(1);
    one.wall_ms += DAY_MS;
    expect(one.pass(1_000)).to.equal(DAY_MS);
  });

  it('runs at half speed instead of going backwards when it is ahead', () => {
    const one = new Fixture();
    expect(one.pass(0, 900, 900)).to.equal(900);
    expect(one.pass(1_000, 0, 0), 'half a second is recovered').to.equal(400);
    expect(one.pass(400, 0, 0)).to.equal(200);
    expect(one.pass(1_000, 0, 0)).to.equal(0);
    let before = 0;
    for (let i = 0; i < 200; i++) {
      one.pass(7, (i % 3) * 400, -(i % 5) * 300);
      const now = one.clock.time_ms;
      expect(now).to.be.at.least(before);
      before = now;
    }
  });

  it('reports how far it is ahead of the clocks', () => {
    const one = new Fixture();
    expect(one.clock.excess_ms, 'no majority is known').to.equal(0);
    one.pass(0, 0, 0);
    expect(one.clock.excess_ms).to.equal(0);
    one.logged = { began_ms: 0, now_ms: NOON_MS + DAY_MS };
    expect(one.clock.excess_ms).to.equal(DAY_MS);
    one.pass(2_000, 0, 0);
    expect(one.clock.excess_ms).to.equal(DAY_MS - 1_000);
  });

  it("is never behind the logged time, even if an earlier leader's clock was ahead", () => {
    const one = new Fixture();
    one.logged = { began_ms: 0, now_ms: NOON_MS + 3_600_000 };
    expect(one.pass(0, 0, 0)).to.equal(3_600_000);
    expect(one.pass(60_000, 0, 0)).to.equal(3_600_000 - 30_000);
  });
});
