import { expect } from 'chai';
import { VirtualTicks } from '../support/virtual-ticks.js';

describe('the shared timer of periodic work', () => {
  it('runs tasks at the multiples of their periods, with one wake-up for those that are due together', () => {
    const time = new VirtualTicks();
    const runs: string[] = [];
    for (const period_ms of [200, 500, 1_000]) {
      time.runUntil(time.now_ms + 37);
      time.ticks.every(period_ms, () => runs.push(`${period_ms} at ${time.now_ms}`));
    }
    time.runUntil(1_000);
    expect(time.wakeups).to.deep.equal([200, 400, 500, 600, 800, 1_000]);
    expect(runs.slice(-3)).to.have.members(['200 at 1000', '500 at 1000', '1000 at 1000']);
    expect(runs).to.have.length(8);
  });

  it('neither repeats a tick whose timer expired early nor makes up for missed ticks', () => {
    for (const [error_ms, wakeups] of [
      [-1, [199, 399, 599, 799, 999]],
      [450, [650]],
    ] as const) {
      const time = new VirtualTicks(error_ms);
      time.ticks.every(200, () => undefined);
      time.runUntil(1_000);
      expect(time.wakeups).to.deep.equal(wakeups);
    }
  });

  it('does not run a cancelled task, even in the tick that cancels it, and does not wake up for it', () => {
    const time = new VirtualTicks();
    const runs: string[] = [];
    const stopFirst = time.ticks.every(100, () => {
      runs.push('first');
      stopFirst();
      cancelSecond();
    });
    const cancelSecond = time.ticks.next(100, () => runs.push('second'));
    time.ticks.next(300, () => runs.push('third'))();
    time.runUntil(1_000);
    expect(runs).to.deep.equal(['first']);
    expect(time.wakeups).to.deep.equal([100]);
  });
});
