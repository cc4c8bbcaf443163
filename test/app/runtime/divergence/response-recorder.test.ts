import { expect } from 'chai';
import { entry } from '../../../../src/core/types/ids.js';
import { ResponseRecorder } from '../../../../src/app/runtime/divergence/response-recorder.js';
import { heartbeat } from '../../../support/make.js';
import { OneAgent } from '../../../support/one-agent.js';
import { MemoryRecord } from '../memory-record.js';

/** A leader whose application answers, and what is noted of that. */
function leader() {
  const one = new OneAgent(0, 3, { has_app: true, app_follows: true }).lead();
  one.step({ type: 'app-attached', first: entry(0) });
  const clock = { now_ms: 1_000 };
  const timers: (() => void)[] = [];
  const record = Object.assign(new MemoryRecord(), {
    written: 0,
    written_now: 0,
    prepare: () => Promise.resolve(),
    write: () => Promise.resolve(record.written++).then(() => undefined),
    writeNow: () => {
      record.written_now++;
    },
    close: () => Promise.resolve(),
    onChange: () => undefined,
  });
  const after = (_ms: number, act: () => void): (() => void) => {
    timers.push(act);
    return () => undefined;
  };
  const keeper = new ResponseRecorder(one.state, record, () => clock.now_ms, after);
  keeper.start();
  const answer = (i: number): void => {
    one.log(`${i}`, i + 1).step({ type: 'app-response', entry: entry(i), value: `${i}` });
  };
  return { one, clock, timers, record, keeper, answer };
}

/** Notes what a leader answers, one request after the other, each so many milliseconds after the one before. */
function answering(requests: number, every_ms: number): { readonly noted: number } {
  const { clock, record, keeper, answer } = leader();
  for (let i = 0; i < requests; i++, clock.now_ms += every_ms) {
    answer(i);
    keeper.soon();
  }
  return { noted: record.written_now };
}

describe('answers that clients were told', () => {
  it('are noted soon after they were given, and wake nobody when there are none', () => {
    const { timers, record, keeper, answer } = leader();
    keeper.soon();
    expect(timers).to.be.empty;
    for (let i = 0; i < 100; i++) answer(i);
    keeper.soon();
    expect([timers.length, record.get(entry(99))]).to.deep.equal([1, 0]);
    timers.shift()!();
    expect(record.get(entry(99))).not.to.equal(0);
    expect([timers.length, record.written]).to.deep.equal([0, 1]);
  });

  it('are noted to the last when another node leads', () => {
    const { one, timers, record, keeper, answer } = leader();
    answer(0);
    keeper.soon();
    timers.shift()!();
    for (let i = 1; i < 100; i++) answer(i);
    one.message(1, heartbeat(1, one.state.proposer.reign!.round + 1, 0));
    keeper.soon();
    timers.shift()!();
    expect(record.get(entry(99))).not.to.equal(0);
    keeper.soon();
    expect(timers).to.be.empty;
  });
});

describe('answers that are noted before clients get them', () => {
  it('are all of a few, however quickly they follow each other', () => {
    expect(answering(5, 1).noted).to.equal(5);
    expect(answering(30, 10).noted).to.equal(30);
  });

  it('are some of many, as that takes time', () => {
    expect(answering(1_000, 1).noted).to.be.within(100, 115);
  });
});
