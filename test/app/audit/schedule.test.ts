import { expect } from 'chai';
import { isAuditDue, type AuditSituation } from '../../../src/app/audit/schedule.js';

/** The interval after which the next audit is due, to a tenth of a second. */
function interval_s(situation: Partial<AuditSituation>, has_writes = true): number {
  const usual = { cost_ms: 100, is_small: false, is_slow: false, doublings: 0, wants: 'nothing' } as const;
  for (let ms = 0; ; ms += 100) {
    const times = { since_audit_ms: ms, since_write_ms: has_writes ? ms : undefined };
    if (isAuditDue({ ...usual, ...times, ...situation })) return ms / 1000;
  }
}

describe('the schedule of audits', () => {
  it('covers a write to a small state within 10 s', () => expect(interval_s({})).to.equal(10));

  it('does so on a slow machine too, as long as that takes at most 5% of the time', () => {
    expect([500, 1000].map((cost_ms) => interval_s({ cost_ms, is_small: true }))).to.deep.equal([10, 20]);
  });

  it('spends 2% of the time on a large state', () => expect(interval_s({ cost_ms: 20_000 })).to.equal(1000));

  it('audits an idle cluster daily', () => expect(interval_s({}, false)).to.equal(86_400));

  it('audits a new process soon, unless a save would delay a failover', () => {
    expect(interval_s({ wants: 'audit', cost_ms: 1000 }, false)).to.equal(5);
    expect(interval_s({ wants: 'audit', cost_ms: 1000, is_slow: true }, false)).to.equal(50);
  });

  it('does not delay a snapshot', () =>
    expect(interval_s({ wants: 'snapshot', cost_ms: 20_000 })).to.equal(0));

  it('backs off while differences recur', () => {
    expect(interval_s({ doublings: 3 })).to.equal(80);
    expect(interval_s({ doublings: 3, wants: 'audit' })).to.equal(4);
    expect(interval_s({ doublings: 3, wants: 'snapshot' })).to.equal(3.5);
  });
});
