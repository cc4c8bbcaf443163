import { expect } from 'chai';
import { entry } from '../../../src/core/types/ids.js';
import {
  progressCondition,
  replacementCondition,
  summaryOfProcess,
  type AppProgress,
} from '../../../src/app/runtime/app-summary.js';
import type { AppStatus } from '../../../src/app/runtime/runner/app-process.js';
import { APPLICATION } from '../../../src/options/consumer.js';

describe('the reason that an application cannot serve requests', () => {
  const healthy: AppProgress = {
    state: 'connected',
    consumer: APPLICATION,
    done: entry(9),
    hanging_entry: undefined,
    replay_to: entry(9),
    last_end: 'exited with code 3',
  };

  it('is absent if the application is healthy or stopped', () => {
    expect(progressCondition(healthy)).to.equal(undefined);
    expect(progressCondition({ ...healthy, state: 'stopped', done: undefined })).to.equal(undefined);
  });

  it('does not keep a follower from leading if it only waits for the name of the first version', () => {
    const condition = progressCondition({ ...healthy, done: entry(0) });
    const about = {
      version: 'v1',
      standby: undefined,
      replay_to: entry(9),
      differs_at: undefined,
      state_bytes: 0,
    };
    const status = { state: 'connected', saves: true, done: entry(0) } as AppStatus;
    const summary = summaryOfProcess(status, { ...about, condition });
    const app = { summary, condition, is_everywhere: true, is_held_for_name: false, consumer: APPLICATION };
    expect(replacementCondition(app, false)?.text).to.contain('is replaying the log');
    expect(replacementCondition({ ...app, is_held_for_name: true }, false)).to.equal(undefined);
  });

  for (const [description, changes, text] of [
    [
      'a starting application',
      { state: 'starting' },
      'the application exited with code 3; it has been started and has not requested the log yet',
    ],
    ['a restart', { state: 'restarting' }, 'the application exited with code 3; restarting it'],
    [
      'an entry that crashes it',
      { state: 'failing', failing_entry: entry(4) },
      'the application crashes repeatedly at entry 4: it exited with code 3. Fix it or its machine, or roll it back',
    ],
    [
      'an unanswered entry that crashes it',
      { state: 'failing', failing_entry: entry(4), skippable: 'an alarm' },
      'the application crashes repeatedly at entry 4: it exited with code 3. The entry is an alarm. Fix the application or roll it back, or type: paxosd skip 4',
    ],
    [
      'an entry that crashes a standby version',
      { state: 'failing', failing_entry: entry(4), is_other: true },
      'the application crashes repeatedly at entry 4: it exited with code 3. Fix it',
    ],
    [
      'an entry without a response',
      { hanging_entry: entry(7) },
      'the application is not responding to entry 7',
    ],
    [
      'a replay of the log',
      { done: entry(5) },
      'the application is replaying the log: 5 of 9 entries applied',
    ],
  ] as const) {
    it(`describes ${description}`, () => {
      expect(progressCondition({ ...healthy, ...changes })?.text).to.equal(text);
    });
  }
});
