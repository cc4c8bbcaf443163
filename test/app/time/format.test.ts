import { expect } from 'chai';
import { alarmProblems, alarmsText, NO_ALARMS } from '../../../src/app/time/format.js';

const NOW_MS = Date.UTC(2026, 11, 21, 12);

describe('descriptions of alarms', () => {
  it('shows the time of the next alarm for any timestamp', () => {
    const text = (next_ms: number, open = 1): string => alarmsText({ open, next_ms }, NOW_MS);
    expect(text(NOW_MS + 60_000)).to.equal('1 alarm, next at 12:01:00 UTC');
    expect(text(NOW_MS + 86_400_000, 1234)).to.equal('1,234 alarms, next at 2026-12-22 12:00:00 UTC');
    expect(text(1)).to.equal('1 alarm, next at 1970-01-01 00:00:00 UTC');
    expect(text(8.64e15)).to.match(/^1 alarm, next at \+275760-09-13 00:00:00 UTC$/);
    expect(text(Number.MAX_SAFE_INTEGER)).to.equal('1 alarm, never due');
  });
});

describe('the limit on pending alarms and calls', () => {
  it('is a problem once it is reached', () => {
    const status = { ...NO_ALARMS, max_pending_bytes: 4096 };
    expect(alarmProblems({ ...status, pending_bytes: 4095 })).to.eql([]);
    const [problem] = alarmProblems({ ...status, pending_bytes: 4096 });
    expect(problem?.text).to.include('writes are refused');
    expect(problem?.advice).to.include('--max-pending-bytes');
  });
});
