import { expect } from 'chai';

import { UnreachablePeerThrottle } from '../../../src/net/agents/unreachable-peer-throttle.js';
import { ManualClock } from '../support.js';

describe('net: throttle for unreachable peers', () => {
  const SHARE_BYTES = 100_000;
  const MESSAGE_BYTES = 1_000;
  /** The time for which the kernel queues packets during neighbour discovery. */
  const SEARCH_MS = 3_000;

  /** Offers 100 messages every 10 ms for `ms` milliseconds, and returns the bytes admitted. */
  function sentIn(throttle: UnreachablePeerThrottle, clock: ManualClock, ms: number): number {
    let bytes = 0;
    for (const end_ms = clock.time_ms + ms; clock.time_ms < end_ms; clock.time_ms += 10) {
      for (let i = 0; i < 100; i++) if (throttle.admits(MESSAGE_BYTES)) bytes += MESSAGE_BYTES;
    }
    return bytes;
  }

  it('limits an unreachable peer to its share of the send buffer during neighbour discovery', () => {
    const clock = new ManualClock();
    const throttle = new UnreachablePeerThrottle(SHARE_BYTES, clock.now_ms);
    expect(sentIn(throttle, clock, SEARCH_MS)).to.be.within(1, SHARE_BYTES);
    expect(sentIn(throttle, clock, SEARCH_MS)).to.be.within(1, SHARE_BYTES / 2);
  });

  it('admits everything for a short time after a message from the peer', () => {
    const clock = new ManualClock();
    const throttle = new UnreachablePeerThrottle(SHARE_BYTES, clock.now_ms);
    throttle.onMessage(clock.time_ms);
    expect(sentIn(throttle, clock, 1_000)).to.equal((100_000 * MESSAGE_BYTES) / 10);
    expect(throttle.is_unreachable).to.equal(false);
    clock.time_ms += 1_000;
    expect(throttle.is_unreachable).to.equal(true);
    expect(sentIn(throttle, clock, SEARCH_MS)).to.be.below(SHARE_BYTES);
    throttle.onMessage(clock.time_ms);
    expect(throttle.admits(1e9)).to.equal(true);
  });

  it('admits one oversized message, and then nothing until the budget recovers', () => {
    const clock = new ManualClock();
    const throttle = new UnreachablePeerThrottle(SHARE_BYTES, clock.now_ms);
    expect(throttle.admits(2 * SHARE_BYTES)).to.equal(true);
    expect(throttle.admits(1)).to.equal(false);
    clock.time_ms += 60_000;
    expect(throttle.admits(2 * SHARE_BYTES)).to.equal(true);
  });
});
