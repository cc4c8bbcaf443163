import { expect } from 'chai';

import { UnreachablePeerThrottle } from '../../src/net/agents/unreachable-peer-throttle.js';
import { ManualClock } from './support.js';

describe('net: peers that say nothing', () => {
  const SHARE_BYTES = 100_000;
  const MESSAGE_BYTES = 1_000;
  /** So long the system looks for a neighbour, and keeps what is for it. */
  const SEARCH_MS = 3_000;

  /** Bytes that it is sent at most within so long, if it is asked for something every 10 ms. */
  function sentIn(hearing: UnreachablePeerThrottle, clock: ManualClock, ms: number): number {
    let bytes = 0;
    for (const end_ms = clock.time_ms + ms; clock.time_ms < end_ms; clock.time_ms += 10)
      for (let i = 0; i < 100; i++) if (hearing.admits(MESSAGE_BYTES)) bytes += MESSAGE_BYTES;
    return bytes;
  }

  it('get no more than their share of the buffer while their machines are looked for', () => {
    const clock = new ManualClock();
    const hearing = new UnreachablePeerThrottle(SHARE_BYTES, clock.now_ms);
    expect(sentIn(hearing, clock, SEARCH_MS)).to.be.within(1, SHARE_BYTES);
    expect(sentIn(hearing, clock, SEARCH_MS)).to.be.within(1, SHARE_BYTES / 2);
  });

  it('get everything while they are heard, and for a moment after', () => {
    const clock = new ManualClock();
    const hearing = new UnreachablePeerThrottle(SHARE_BYTES, clock.now_ms);
    hearing.heard(clock.time_ms);
    expect(sentIn(hearing, clock, 1_000)).to.equal((100_000 * MESSAGE_BYTES) / 10);
    expect(hearing.silent).to.equal(false);
    clock.time_ms += 1_000;
    expect(hearing.silent).to.equal(true);
    expect(sentIn(hearing, clock, SEARCH_MS)).to.be.below(SHARE_BYTES);
    hearing.heard(clock.time_ms);
    expect(hearing.admits(1e9)).to.equal(true);
  });

  it('get a large message as soon as anything may be sent, and then nothing for long', () => {
    const clock = new ManualClock();
    const hearing = new UnreachablePeerThrottle(SHARE_BYTES, clock.now_ms);
    expect(hearing.admits(2 * SHARE_BYTES)).to.equal(true);
    expect(hearing.admits(1)).to.equal(false);
    clock.time_ms += 60_000;
    expect(hearing.admits(2 * SHARE_BYTES)).to.equal(true);
  });
});
