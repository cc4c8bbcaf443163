import { expect } from 'chai';

import { entry } from '../../../src/core/types/ids.js';
import { BEGUN_BEFORE } from '../../../src/core/types/pending-action.js';
import type { SystemEntry } from '../../../src/core/types/system-entry.js';
import {
  countActions,
  digestOfActions,
  PendingActions,
  repeatsCall,
  type RequestedActions,
} from '../../../src/app/stream/pending-actions.js';

const keysOf = (actions: PendingActions): string[] => [...actions.open.keys()];

describe('pending actions (spec.md, "Alarms")', () => {
  it('keeps actions apart whose values differ only in a lone surrogate, also across a restart', () => {
    const [first, second] = ['ann \ud83d', 'ann \ud83c'];
    const [running, alone] = [new PendingActions(), new PendingActions()];
    const both = [first, second].map((value) => ({ value, at_ms: 5, name: 'pay' }));
    running.answered(entry(2), { later: both, call: both });
    expect([running.alarms, running.calls.size]).to.eql([2, 2]);
    alone.answered(entry(2), { later: [{ value: second, at_ms: 5 }] });
    const [logged_key = ''] = keysOf(alone);
    for (const actions of [new PendingActions(running.stored), running]) {
      actions.answered(entry(3), { later: [{ value: first }] });
      expect(actions.applySystemEntry({ time_ms: 5, of: logged_key }, 5)).to.eql({ value: second });
      expect(actions.alarms).to.equal(0);
    }
  });

  it("derives an action's key from its entry and content, regardless of its position in the response", () => {
    const a = { value: 'a', at_ms: 5 };
    const b = { value: 'b', at_ms: 6 };
    const one = new PendingActions();
    const other = new PendingActions();
    one.answered(entry(2), { later: [a, b], call: [{ name: 'pay', value: 'a' }] });
    other.answered(entry(2), { later: [b, a, b], call: [{ name: 'pay', value: 'a' }] });
    expect(keysOf(one)).to.have.members(keysOf(other)).and.have.length(3);
    // The first digits of the SHA-256 of "pay", NUL and "17", as in spec.md.
    const example = new PendingActions();
    example.answered(entry(2), { call: [{ name: 'pay', value: '17' }] });
    expect(keysOf(example)).to.deep.equal(['2.3af4868b88fae430']);
  });

  it('delivers an alarm once, and not before its time', () => {
    const actions = new PendingActions();
    actions.answered(entry(0), { later: [{ value: 'a', at_ms: 5 }] });
    const [of] = keysOf(actions);
    expect(actions.applySystemEntry({ time_ms: 4, of }, 4)).to.equal(undefined);
    // The leader's clock went backwards, so the log's time is later than the entry's.
    expect(actions.applySystemEntry({ time_ms: 4, of }, 5)).to.deep.equal({ value: 'a' });
    expect(actions.applySystemEntry({ time_ms: 5, of }, 5)).to.equal(undefined);
    expect(actions.open.size).to.equal(0);
    expect(actions.next_ms).to.equal(undefined);
  });

  it('ignores an entry for an alarm that was rescheduled or cancelled', () => {
    const actions = new PendingActions();
    actions.answered(entry(0), { later: [{ value: 'a', at_ms: 5 }] });
    const [first] = keysOf(actions);
    actions.answered(entry(1), { later: [{ value: 'a', at_ms: 9 }] });
    expect(actions.applySystemEntry({ time_ms: 9, of: first }, 9)).to.equal(undefined);
    expect(actions.alarms).to.equal(1);
    expect(actions.next_ms).to.equal(9);
    const [second] = keysOf(actions);
    actions.answered(entry(2), { later: [{ value: 'a' }, { value: 'unknown' }] });
    expect(actions.applySystemEntry({ time_ms: 9, of: second }, 9)).to.equal(undefined);
    expect(actions.alarms).to.equal(0);
  });

  it("delivers a call's outcome once, or `unknown` after its deadline", () => {
    const actions = new PendingActions();
    const call = { name: 'pay', value: '17' };
    actions.answered(entry(0), { call: [{ ...call, until_ms: 5 }] });
    actions.answered(entry(1), { call: [call], later: [{ value: '17', at_ms: 7 }] });
    const [timed, alarm, untimed] = keysOf(actions);
    expect(actions.alarms).to.equal(1);
    expect(actions.applySystemEntry({ time_ms: 9, of: untimed }, 9)).to.equal(undefined);
    expect(actions.applySystemEntry({ time_ms: 9, of: alarm, outcome: 'done' }, 9)).to.equal(undefined);
    expect(actions.applySystemEntry({ time_ms: 9, of: timed }, 9)).to.deep.equal({
      ...{ value: '17', called: 'pay', outcome: 'unknown' },
    });
    const done = { time_ms: 9, of: untimed, outcome: 'done', answer: 'ch_1' } as const;
    expect(actions.applySystemEntry(done, 9)).to.deep.equal({
      ...{ value: '17', called: 'pay', outcome: 'done', answer: 'ch_1' },
    });
    expect(actions.applySystemEntry(done, 9)).to.equal(undefined);
    expect(keysOf(actions)).to.deep.equal([alarm]);
  });

  it('records the first round in which a call was started', () => {
    const actions = new PendingActions();
    actions.answered(entry(0), { call: [{ name: 'pay', value: '17', until_ms: 5 }] });
    const [of = ''] = keysOf(actions);
    for (const begins of [7, 9]) {
      expect(actions.applySystemEntry({ time_ms: 1, of, begins }, 1)).to.equal(undefined);
    }
    expect(actions.open.get(of)).to.include({ begun: 7, until_ms: 5 });
    expect(actions.due(5, 9).due).to.deep.equal([actions.open.get(of)]);
  });

  it('returns due actions ordered by time, and then by request order', () => {
    const actions = new PendingActions();
    const times = [7, 3, 5, 3, 9, 1];
    times.forEach((at_ms, i) => actions.answered(entry(i), { later: [{ value: `${i}`, at_ms }] }));
    const due = (now_ms: number, most = 9): string[] =>
      actions.due(now_ms, most).due.map(({ value }) => value);
    expect(due(0)).to.deep.equal([]);
    expect(due(7)).to.deep.equal(['5', '1', '3', '2', '0']);
    expect(due(7, 2)).to.deep.equal(['5', '1']);
    expect(actions.next_ms).to.equal(1);
    expect(actions.due(7, 9).next_ms, 'the next deadline after the due actions').to.equal(9);
    expect(actions.due(9, 9).next_ms).to.equal(undefined);
    const again = new PendingActions(actions.open.values());
    expect(again.due(9, 9)).to.deep.equal(actions.due(9, 9));
  });

  it('uses bounded memory for an alarm that is rescheduled repeatedly', () => {
    const actions = new PendingActions();
    for (let i = 0; i < 5_000; i++) {
      actions.answered(entry(i), { later: [{ value: 'a', at_ms: 10_000 + i }] });
    }
    expect(actions.deadlines).to.equal(1);
    expect(actions.due(20_000, 9).due.map((action) => 'at_ms' in action && action.at_ms)).to.deep.equal([
      14_999,
    ]);
  });

  it('computes equal digests for equivalent actions and different digests otherwise', () => {
    const a = { value: 'a', at_ms: 5 };
    const b = { value: 'b', at_ms: 6 };
    const call = { name: 'pay', value: 'a' };
    expect(digestOfActions({})).to.equal(0);
    expect(countActions({ later: [a, b], call: [call] })).to.equal(3);
    expect(digestOfActions({ later: [a, b, a] })).to.equal(digestOfActions({ later: [b, a] }));
    const all: RequestedActions[] = [
      ...[{ later: [a] }, { later: [b] }, { later: [{ value: 'a' }] }, { later: [{ ...a, at_ms: 6 }] }],
      ...[{ call: [call] }, { call: [{ ...call, until_ms: 5 }] }, { call: [{ ...call, name: '' }] }],
      ...[{ later: [a], call: [call] }, { later: [a, { ...a, at_ms: 7 }] }, { later: [a, b] }],
    ];
    expect(new Set(all.map(digestOfActions)).size).to.equal(all.length);
  });

  it('excludes call deadlines from the time of the next alarm', () => {
    const actions = new PendingActions();
    actions.answered(entry(1), { call: [{ name: 'pay', value: 'a', until_ms: 5 }] });
    expect([actions.next_ms, actions.next_alarm_ms]).to.eql([5, undefined]);
    const later = [9, 7, 8].map((at_ms) => ({ value: `at ${at_ms}`, at_ms }));
    actions.answered(entry(2), { later });
    expect([actions.next_ms, actions.next_alarm_ms]).to.eql([5, 7]);
    actions.answered(entry(3), { later: [{ value: 'soon', at_ms: 2 }] });
    expect([actions.next_ms, actions.next_alarm_ms]).to.eql([2, 2]);
  });
});

describe('a replay that requests other calls than the log refers to', () => {
  /** Replays entry 1 with these calls, then the system entries about the original calls `a` and `b`. */
  function uncertain(values: readonly string[], logged: (key: string) => SystemEntry[]): string[] {
    const [original, replay] = [['a', 'b'], values].map((all) => {
      const actions = new PendingActions();
      actions.answered(entry(1), { call: all.map((value) => ({ name: 'pay', value })) });
      actions.answered(entry(2), { call: [{ name: 'pay', value: 'later' }] });
      return actions;
    });
    const [first = ''] = original?.calls.keys() ?? [];
    for (const system of logged(first)) replay?.applySystemEntry(system, 1);
    return [...(replay?.calls.values() ?? [])]
      .filter(({ begun }) => begun === BEGUN_BEFORE)
      .map(({ value }) => value);
  }
  const begins = (of: string): SystemEntry[] => [{ time_ms: 1, of, begins: 4 }];
  const doneTwice = (of: string): SystemEntry[] =>
    Array<SystemEntry>(2).fill({ time_ms: 1, of, outcome: 'done' });

  it('makes no call of that entry, whether the original was started or completed', () => {
    expect(uncertain(['a, trace 2', 'b'], begins)).to.eql(['a, trace 2', 'b']);
    expect(uncertain(['a, trace 2'], doneTwice)).to.eql(['a, trace 2']);
  });

  it('does not treat a repeated outcome as a mismatch', () => {
    expect(uncertain(['b', 'a'], begins)).to.eql([]);
    expect(uncertain(['b', 'a'], doneTwice)).to.eql([]);
  });
});

describe('the size of the pending actions', () => {
  it('counts each action once, also after a snapshot, and returns to zero', () => {
    const actions = new PendingActions();
    const call = { name: 'pay', value: '€' };
    actions.answered(entry(1), { later: [{ value: 'abc', at_ms: 5 }], call: [call, call] });
    actions.answered(entry(2), { later: [{ value: 'abc', at_ms: 6 }] });
    const [of = ''] = actions.calls.keys();
    actions.applySystemEntry({ time_ms: 1, of, begins: 1 }, 1);
    expect([actions.bytes, new PendingActions(actions.open.values()).bytes]).to.eql([521, 521]);
    actions.applySystemEntry({ time_ms: 1, of, outcome: 'done' }, 1);
    actions.answered(entry(5), { later: [{ value: 'abc' }] });
    expect(actions.bytes).to.equal(0);
    expect([
      repeatsCall({ call: [call, call] }),
      repeatsCall({ call: [call, { ...call, name: 'b' }] }),
    ]).to.eql([true, false]);
  });
});
