import { expect } from 'chai';
import { Poller } from '../../../src/keep/common/poller.js';

describe('keep, poller', () => {
  it('slows down after a quiet second, and speeds up on activity', () => {
    let [now_ms, polls, is_busy] = [0, 0, false];
    const timers = new Map<() => void, number>();
    const after = (ms: number, callback: () => void): (() => void) => {
      timers.set(callback, now_ms + ms);
      return () => timers.delete(callback);
    };
    const pollsWithin = (ms: number): number => {
      polls = 0;
      for (const end_ms = now_ms + ms; now_ms < end_ms;) {
        now_ms += 10;
        for (const [callback, due_ms] of timers) if (due_ms <= now_ms && timers.delete(callback)) callback();
      }
      return polls;
    };
    const poller = new Poller({ active_ms: 50, quiet_ms: 500, after, poll: () => ++polls > 0 && is_busy });
    poller.start();
    expect(pollsWithin(1_000)).to.equal(20);
    expect(pollsWithin(1_000)).to.equal(2);
    poller.wake();
    expect(pollsWithin(1_000)).to.equal(20);
    expect(pollsWithin(1_000)).to.equal(2);
    is_busy = true;
    expect(pollsWithin(500)).to.equal(1);
    expect(pollsWithin(3_000)).to.equal(60);
    is_busy = false;
    pollsWithin(2_000);
    poller.stop();
    poller.wake();
    expect(pollsWithin(1_000)).to.equal(0);
  });
});
