import { expect } from 'chai';
import { entry } from '../../../../src/core/types/ids.js';
import { ResponseRecorder } from '../../../../src/app/runtime/divergence/response-recorder.js';
import { heartbeat } from '../../../support/make.js';
import { OneAgent } from '../../../support/one-agent.js';
import { MemoryRecord } from '../memory-record.js';

/** Returns a leader with an application and a `ResponseRecorder`. */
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
  const recorder = new ResponseRecorder(one.state, record, { now_ms: () => clock.now_ms, after });
  recorder.start();
  const respond = (i: number): void => {
    one.log(`${i}`, i + 1).step({ type: 'app-response', entry: entry(i), value: `${i}` });
  };
  return { one, clock, timers, record, recorder, respond };
}

/** Responds to `requests` requests at the given interval, and returns the number of synchronous writes. */
function respondRepeatedly(requests: number, every_ms: number): { readonly writes: number } {
  const { clock, record, recorder, respond } = leader();
  for (let i = 0; i < requests; i++, clock.now_ms += every_ms) {
    respond(i);
    recorder.soon();
  }
  return { writes: record.written_now };
}

describe('recording the digests of sent responses', () => {
  it('writes new digests in one batch after a delay, and sets no timer when there are none', () => {
    const { timers, record, recorder, respond } = leader();
    recorder.soon();
    expect(timers).to.be.empty;
    for (let i = 0; i < 100; i++) respond(i);
    recorder.soon();
    expect([timers.length, record.get(entry(99))]).to.deep.equal([1, 0]);
    timers.shift()!();
    expect(record.get(entry(99))).not.to.equal(0);
    expect([timers.length, record.written]).to.deep.equal([0, 1]);
  });

  it('records the remaining digests after the node loses leadership', () => {
    const { one, timers, record, recorder, respond } = leader();
    respond(0);
    recorder.soon();
    timers.shift()!();
    for (let i = 1; i < 100; i++) respond(i);
    one.message(1, heartbeat(1, one.state.proposer.term!.round + 1, 0));
    recorder.soon();
    timers.shift()!();
    expect(record.get(entry(99))).not.to.equal(0);
    recorder.soon();
    expect(timers).to.be.empty;
  });
});

describe('recording digests before responses are sent', () => {
  it('writes every digest synchronously in a short burst or at a low rate', () => {
    expect(respondRepeatedly(5, 1).writes).to.equal(5);
    expect(respondRepeatedly(30, 10).writes).to.equal(30);
  });

  it('rate-limits the synchronous writes under sustained load', () => {
    expect(respondRepeatedly(1_000, 1).writes).to.be.within(100, 115);
  });
});
