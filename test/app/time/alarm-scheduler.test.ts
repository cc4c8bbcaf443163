import { expect } from 'chai';

import { entry, round, type Entry } from '../../../src/core/types/ids.js';
import { systemEntryOf } from '../../../src/core/types/system-entry.js';
import { PendingActions } from '../../../src/app/stream/pending-actions.js';
import { AlarmScheduler } from '../../../src/app/time/alarm-scheduler.js';
import { Schedule } from '../../system/simulator/world/schedule.js';

/** A leader whose application receives the logged alarms when the test calls `deliver`. */
class Leader {
  readonly #schedule = new Schedule();
  readonly pending_actions = new PendingActions();
  /** The values of the logged alarms, in order. */
  readonly logged: string[] = [];
  term: { round: ReturnType<typeof round>; gap: Entry; inherited: [] } | undefined = {
    ...{ round: round(3), gap: entry(0), inherited: [] },
  };
  done: Entry | undefined = entry(0);
  readonly due: AlarmScheduler;

  constructor() {
    const now_ms = (): number => this.#schedule.now_ms;
    const getDone = (): Entry | undefined => this.done;
    this.due = new AlarmScheduler({
      term: () => this.term,
      app: {
        pending_actions: this.pending_actions,
        get done() {
          return getDone();
        },
      },
      dispatch: (event) => {
        for (const one of event.type === 'several' ? event.events : [event]) {
          const { of = '', time_ms = 0 } = (one.type === 'system-entry' && systemEntryOf(one.decree)) || {};
          expect(time_ms).to.equal(now_ms());
          this.logged.push(this.pending_actions.open.get(of)?.value ?? of);
        }
        // The driver also polls after each event.
        this.due.poll();
      },
      ...{ time_ms: now_ms, now_ms },
      after: (ms, done) => {
        const timer = this.#schedule.after(ms, done);
        return () => (timer.cancelled = true);
      },
    });
  }

  setAlarm(value: string, at_ms: number): this {
    this.pending_actions.answered(entry(this.pending_actions.alarms), { later: [{ value, at_ms }] });
    this.due.poll();
    return this;
  }

  /** Delivers `count` alarms to the application. */
  deliver(count = 1): void {
    const time_ms = this.#schedule.now_ms;
    for (const { key: of } of this.pending_actions.due(time_ms, count).due) {
      this.pending_actions.applySystemEntry({ time_ms, of }, time_ms);
    }
    this.done = entry((this.done ?? 0) + count);
    this.due.poll();
  }

  at(end_ms: number): readonly string[] {
    while (this.#schedule.step(end_ms));
    return this.logged;
  }
}

describe('the alarm scheduler (spec.md, "Alarms")', () => {
  it('logs each alarm once, at its time and in order of time', () => {
    const leader = new Leader().setAlarm('late', 90).setAlarm('early', 50).setAlarm('soon', 70);
    expect(leader.at(49)).to.deep.equal([]);
    expect(leader.at(50)).to.deep.equal(['early']);
    leader.deliver();
    expect(leader.at(89)).to.deep.equal(['early', 'soon']);
    leader.deliver();
    expect(leader.at(95)).to.deep.equal(['early', 'soon', 'late']);
    leader.deliver();
    expect(leader.at(20_000)).to.have.length(3);
    expect(leader.due.delay.count).to.equal(3);
    expect(leader.due.delay.sum_ms).to.equal(0 + 19 + 5);
  });

  it('logs an alarm at its new time when it is rescheduled earlier', () => {
    const leader = new Leader().setAlarm('a', 900);
    leader.at(10);
    leader.setAlarm('a', 20);
    expect(leader.at(20)).to.deep.equal(['a']);
  });

  it('logs due alarms in batches, with at most 256 undelivered', () => {
    const leader = new Leader();
    for (let i = 0; i < 1_000; i++) leader.setAlarm(`${i}`, 10 + (i % 2));
    const names = [0, 1].flatMap((odd) => Array.from({ length: 500 }, (_, i) => `${2 * i + odd}`));
    expect(leader.at(10)).to.deep.equal(names.slice(0, 256));
    leader.deliver(10);
    expect(leader.at(12), 'alarms that are due soon after wait for a batch').to.have.length(256);
    expect(leader.at(100), 'too many alarms are undelivered').to.have.length(256);
    leader.deliver(118);
    expect(leader.at(105)).to.deep.equal(names.slice(0, 384));
    for (let at = 110; leader.logged.length < 1_000; at += 5) {
      leader.deliver(100);
      leader.at(at);
    }
    expect(leader.logged).to.deep.equal(names);
  });

  it('logs an alarm on time even if an earlier one is undelivered', () => {
    const leader = new Leader().setAlarm('a', 10).setAlarm('b', 50);
    expect(leader.at(49)).to.deep.equal(['a']);
    expect(leader.at(50)).to.deep.equal(['a', 'b']);
  });

  it('logs an undelivered alarm again after a timeout, and immediately in a new term', () => {
    const leader = new Leader().setAlarm('a', 10);
    expect(leader.at(1_900)).to.deep.equal(['a']);
    expect(leader.at(2_100)).to.deep.equal(['a', 'a']);
    leader.term = { round: round(6), gap: entry(0), inherited: [] };
    leader.due.poll();
    expect(leader.logged).to.have.length(3);
  });

  it('logs nothing until the node leads and its application has processed the inherited entries', () => {
    const leader = new Leader();
    const { term } = leader;
    leader.term = undefined;
    leader.setAlarm('a', 10);
    expect(leader.at(50)).to.deep.equal([]);
    leader.term = { ...term!, gap: entry(7) };
    leader.done = undefined;
    leader.due.poll();
    leader.done = entry(6);
    leader.due.poll();
    expect(leader.at(60)).to.deep.equal([]);
    leader.done = entry(7);
    leader.due.poll();
    expect(leader.logged).to.deep.equal(['a']);
    leader.due.stop();
    expect(leader.at(9_999)).to.have.length(1);
  });
});

describe('entries about calls', () => {
  it('are proposed in batches, and only by a leader', () => {
    const leader = new Leader();
    leader.due.proposeSoon({ of: 'a' });
    expect(leader.at(4)).to.eql([]);
    leader.due.proposeSoon({ of: 'b' });
    expect(leader.at(5)).to.eql(['a', 'b']);
    leader.due.proposeSoon({ of: 'c' });
    leader.term = undefined;
    expect(leader.at(100)).to.eql(['a', 'b']);
  });
});
