import { expect } from 'chai';
import { FlushTimes, quorumFlush_ms } from '../../src/cluster/members/flush-times.js';
import type { TimerName } from '../../src/core/types/event.js';
import { agentIndex } from '../../src/core/types/ids.js';
import { FlushAllowance } from '../../src/driver/flush-allowance.js';

const STEP_MS = 400;

describe('the allowance for slow flushes', () => {
  function total_ms(
    allowance: FlushAllowance,
    timer: TimerName,
    flush_ms: number,
    confirmed = false,
  ): number {
    const election = { leader: agentIndex(1), confirmed };
    let sum_ms = 0;
    for (;;) {
      const extension_ms = allowance.extend(timer, election, () => flush_ms, STEP_MS);
      if (extension_ms === 0) return sum_ms;
      sum_ms += extension_ms;
    }
  }

  it('extends the timers that wait for flushes, once each time they are set', () => {
    const allowance = new FlushAllowance();
    const timers = ['progress', 'try', 'leader', 'election'] as const;
    expect(timers.map((timer) => total_ms(allowance, timer, 2_000))).to.eql([3_000, 8_000, 8_000, 0]);
    allowance.onSet('try');
    expect(timers.map((timer) => total_ms(allowance, timer, 2_000))).to.eql([0, 8_000, 0, 0]);
  });

  it('does not delay the replacement of a silent leader', () => {
    expect(total_ms(new FlushAllowance(), 'leader', 2_000, true)).to.equal(0);
  });

  it('applies only if no running quorum is faster', () => {
    expect(quorumFlush_ms([2_000, 0, 0], 2)).to.equal(0);
    expect(quorumFlush_ms([2_000, 900, 0], 2)).to.equal(900);
    expect(quorumFlush_ms([2_000], 2)).to.equal(0);
  });

  it('follows a flush in progress up to a limit, and forgets it after four fast ones or a minute', () => {
    let now_ms = 0;
    const times = new FlushTimes(() => now_ms);
    const flush = (ms: number): number => {
      times.writing();
      now_ms += ms;
      const during_ms = times.flush_ms;
      times.durable();
      return during_ms;
    };
    expect([50, 15_000, 1, 1, 1, 1, 1, 700].map(flush)).to.eql([
      0, 5_000, 5_000, 5_000, 5_000, 5_000, 0, 700,
    ]);
    now_ms += 60_000;
    expect(times.flush_ms).to.equal(0);
  });
});
