import { expect } from 'chai';
import { DEFAULT_TIMES } from '../../src/core/state/state.js';
import { RetransmissionInterval } from '../../src/driver/retransmission-interval.js';

type State = ConstructorParameters<typeof RetransmissionInterval>[0];

describe('driver, the retransmission interval (spec.md, "Liveness")', () => {
  /** The interval of a leader whose small writes took 1 ms, once these proposals are in flight. */
  function intervalAfterSmallWrites(count: number, value_bytes: number): number {
    const term = { next: 0, in_flight: new Map<number, object>() };
    const state = { config: DEFAULT_TIMES, learner: { committed: 0 }, proposer: { term } };
    let now_ms = 0;
    const interval = new RetransmissionInterval(state as unknown as State, () => now_ms);
    while (term.next < 50) {
      term.next++;
      interval.onSent();
      now_ms++;
      state.learner.committed = term.next;
      interval.observe();
    }
    const decree = { value: 'x'.repeat(value_bytes) };
    for (let i = 0; i < count; i++) term.in_flight.set(term.next++, { decree });
    return interval.next_ms();
  }

  it('stays short for many small proposals', () => {
    expect(intervalAfterSmallWrites(1_000, 100)).to.equal(10);
  });

  it('stays short for one long proposal', () => {
    expect(intervalAfterSmallWrites(1, 60_000)).to.equal(10);
  });

  it('grows at once with a burst of long proposals, up to the configured interval', () => {
    expect(intervalAfterSmallWrites(5, 60_000)).to.equal(30);
    expect(intervalAfterSmallWrites(50, 60_000)).to.equal(DEFAULT_TIMES.retransmit_ms);
  });
});
