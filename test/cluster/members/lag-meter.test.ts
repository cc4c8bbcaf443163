import { expect } from 'chai';
import { LagMeter } from '../../../src/cluster/members/lag-meter.js';

describe("a peer's lag in time", () => {
  it('is infinite until the peer has reached a commit index, however few entries it lacks', () => {
    const meter = new LagMeter();
    meter.onReport(0, 30, 0);
    meter.onReport(29, 30, 200);
    expect(meter.lag_ms(200)).to.equal(Infinity);
    meter.onReport(30, 30, 400);
    expect(meter.lag_ms(400)).to.equal(0);
  });

  it('stays small for a peer that follows a growing log', () => {
    const meter = new LagMeter();
    for (let i = 0; i <= 10; i++) meter.onReport(100 * i, 100 * i + 50, 200 * i);
    expect(meter.lag_ms(2_000)).to.equal(200);
  });

  it('includes the entries that were committed during a long copy', () => {
    const meter = new LagMeter();
    meter.onReport(0, 100, 0);
    meter.onReport(100, 150, 60_000);
    expect(meter.lag_ms(60_000)).to.equal(60_000);
    meter.onReport(150, 160, 90_000);
    expect(meter.lag_ms(90_000)).to.equal(30_000);
  });

  it('grows when a peer falls behind again', () => {
    const meter = new LagMeter();
    meter.onReport(10, 10, 0);
    meter.onReport(10, 40, 200);
    meter.onReport(20, 40, 5_000);
    expect(meter.lag_ms(5_000)).to.equal(5_000);
  });
});
