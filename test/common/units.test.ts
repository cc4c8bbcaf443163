import { expect } from 'chai';

import { Counters } from '../../src/common/counters.js';
import { limitedLog, printable } from '../../src/common/logging.js';
import { TokenBucket } from '../../src/common/token-bucket.js';
import { ManualClock, recordingLog } from '../net/support.js';

describe('common: rate limits, counters and logging', () => {
  it('a token bucket allows its burst, refills at its rate, and never exceeds the burst', () => {
    const clock = new ManualClock();
    const bucket = new TokenBucket({ burst: 3, per_s: 10, now_ms: clock.now_ms });
    const takeAll = (): number => {
      let taken = 0;
      while (bucket.take()) taken++;
      return taken;
    };
    expect(takeAll()).to.equal(3);
    clock.time_ms += 99;
    expect(takeAll()).to.equal(0);
    clock.time_ms += 101;
    expect(takeAll()).to.equal(2);
    clock.time_ms += 3_600_000;
    expect(takeAll()).to.equal(3);
  });

  it('counters count each code separately', () => {
    const counters = new Counters<'b' | 'a'>();
    for (const code of ['b', 'a', 'b'] as const) counters.count(code);
    expect(counters.of('b')).to.equal(2);
    expect(Object.entries(counters.all())).to.deep.equal([
      ['a', 1],
      ['b', 2],
    ]);
  });

  it('printable escapes control characters and truncates long text', () => {
    expect(printable('a\u001b[2Jb\r\nc\u0085\u2028\u202e\ud800é\u{1f600}')).to.equal(
      'a\\u{1b}[2Jb\\u{d}\\u{a}c\\u{85}\\u{2028}\\u{202e}\\u{d800}é\u{1f600}',
    );
    expect(printable('x'.repeat(10_000))).to.have.length.below(400);
  });

  it('printable redacts tokens regardless of where it truncates', () => {
    const token = 'pxt1.write.billing.0.4f1c2a9e.q83vEjRWeJCrze8SNFZ4kA';
    expect(printable(`token=${token}, ${token}`, 20)).to.equal('token=pxt1.…, pxt1.…');
  });

  it('a rate-limited log suppresses a flood of one code, reports the count, and passes other codes', () => {
    const clock = new ManualClock();
    const { log, lines } = recordingLog();
    const limited = limitedLog(log, clock.now_ms);
    for (let i = 0; i < 100; i++) limited('warn', 'accept-failed', 'again');
    const passed = lines.all.length;
    expect(passed).to.be.within(1, 10);
    limited('info', 'abdicated', 'a\nb', { remote: 'x\u001by' });
    expect(lines.all.at(-1)).to.deep.equal({
      level: 'info',
      code: 'abdicated',
      text: 'a\\u{a}b',
      details: { remote: 'x\\u{1b}y' },
    });
    clock.time_ms += 1_000;
    limited('warn', 'accept-failed', 'again');
    expect(lines.all.at(-1)!.details).to.deep.equal({ held_back: 100 - passed });
  });
});
