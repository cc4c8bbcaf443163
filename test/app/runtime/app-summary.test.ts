import { expect } from 'chai';
import { entry } from '../../../src/core/types/ids.js';
import { progressCondition, type AppProgress } from '../../../src/app/runtime/app-summary.js';

describe('server, what of the application stands in the way of a request', () => {
  const well: AppProgress = {
    state: 'connected',
    done: entry(9),
    hanging_entry: undefined,
    replay_to: entry(9),
    last_end: 'exited with code 3',
  };

  it('is nothing where it works, or is not wanted', () => {
    expect(progressCondition(well)).to.equal(undefined);
    expect(progressCondition({ ...well, state: 'stopped', done: undefined })).to.equal(undefined);
  });

  for (const [what, changes, text] of [
    [
      'its start',
      { state: 'starting' },
      'the application exited with code 3; it has been started and has not requested the log yet',
    ],
    ['its end', { state: 'restarting' }, 'the application exited with code 3; restarting it'],
    [
      'an entry that ends it',
      { state: 'failing', failing_entry: entry(4) },
      'the application crashes repeatedly at entry 4: it exited with code 3. Fix it or roll it back, or type: paxosd skip 4',
    ],
    [
      'an entry that ends another version',
      { state: 'failing', failing_entry: entry(4), is_other: true },
      'the application crashes repeatedly at entry 4: it exited with code 3. Fix it',
    ],
    [
      'an entry without an answer',
      { hanging_entry: entry(7) },
      'the application is not responding to entry 7',
    ],
    [
      'the log that it is given again',
      { done: entry(5) },
      'the application is replaying the log: 5 of 9 entries applied',
    ],
  ] as const) {
    it(`is ${what}`, () => {
      expect(progressCondition({ ...well, ...changes })?.text).to.equal(text);
    });
  }
});
