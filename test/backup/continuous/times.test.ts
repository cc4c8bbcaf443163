import { expect } from 'chai';

import { parseTime, readDuration } from '../../../src/cli/arguments/times.js';
import { UploadLag } from '../../../src/server/backup/lag.js';

describe('times of a backup', () => {
  const now_ms = Date.parse('2027-11-12T12:00:00Z');
  const zone = process.env['TZ'];
  before(() => (process.env['TZ'] = 'Europe/Berlin'));
  after(() => (zone === undefined ? delete process.env['TZ'] : (process.env['TZ'] = zone)));

  it('are parsed in ISO 8601, as local times and as relative times', () => {
    const cases = {
      '2027-01-12T08:30:00Z': '01-12T08:30:00.000',
      '20270112T083000.25Z': '01-12T08:30:00.250',
      '2027-01-12 08:30:01.123 UTC': '01-12T08:30:01.123',
      '2027-01-12T03:00-05:30': '01-12T08:30:00.000',
      '2027-01-12 09:30': '01-12T08:30:00.000',
      '2027/07/12 9:30 pm': '07-12T19:30:00.000',
      '2027-01-12': '01-11T23:00:00.000',
      '09:30': '11-12T08:30:00.000',
      'yesterday 12:15am': '11-10T23:15:00.000',
      '10m-ago': '11-12T11:50:00.000',
      '1h30m ago': '11-12T10:30:00.000',
      '2 days ago': '11-10T12:00:00.000',
      'a minute ago': '11-12T11:59:00.000',
      '-90s': '11-12T11:58:30.000',
      '@1799742600': '01-12T08:30:00.000',
    };
    for (const [text, utc] of Object.entries(cases)) {
      expect(new Date(parseTime(text, now_ms)).toISOString(), text).to.equal(`2027-${utc}Z`);
    }
    expect(['7d', '500ms', '7', '1 month'].map(readDuration)).to.deep.equal([
      604_800_000,
      500,
      undefined,
      undefined,
    ]);
  });

  it('are rejected if they are invalid, ambiguous or in the future', () => {
    for (const text of ['', '10m', '2027', '01/02/2027', '2027-02-30', '25:00', '13:00 pm', '10 ago', 'z']) {
      expect(() => parseTime(text, now_ms), text).to.throw('expected a time');
    }
    expect(() => parseTime('2027-10-31 02:30', now_ms)).to.throw('occurs twice');
    expect(() => parseTime('2027-03-28 02:30', now_ms)).to.throw('does not exist');
    expect(() => parseTime('14:00', now_ms)).to.throw('in the future');
  });

  it('include the lag, which is the age of the oldest entry that is not uploaded', () => {
    const lag = new UploadLag();
    lag.committed(5, 1_000);
    lag.committed(9, 3_000);
    const after = (uploaded: number): number => (lag.uploaded(uploaded), lag.lag_ms(10_000));
    expect([4, 5, 9].map(after)).to.deep.equal([9_000, 7_000, 0]);
  });
});
