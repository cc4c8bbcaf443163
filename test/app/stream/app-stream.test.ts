import { expect } from 'chai';
import * as fc from 'fast-check';

import { NO_REQUEST, type Request } from '../../../src/core/types/decree.js';
import type { LoggedTime } from '../../../src/core/state/learner-state.js';
import { clientId, entry, requestNumber } from '../../../src/core/types/ids.js';
import { MessageType, type AppResponse } from '../../../src/core/types/message.js';
import { withMutant } from '../../../tools/mutants/switches.js';
import { AppStream, MAX_UNANSWERED_ENTRIES } from '../../../src/app/stream/app-stream.js';
import { LogTime } from '../../../src/app/stream/log-time.js';
import { MemoryLog } from './app-source.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';

function answer(at: number, request: Request = NO_REQUEST): AppResponse {
  return { type: MessageType.AppResponse, request, entry: entry(at), value: `answer ${at}` };
}

describe('an application\'s log stream (spec.md, "Applications")', () => {
  it('sends each client entry once and in order, from the requested entry', () => {
    const log = new MemoryLog().add('a', 'b', 'c');
    const stream = new AppStream(entry(1), log);
    expect(() => stream.offer(log.stored(0))).to.throw('entry 0 offered instead of 1');
    expect(stream.offer(log.stored(1))).to.deep.equal({
      type: MessageType.LogResponse,
      request: { id: 65537, no: 2, noset: false },
      entry: 1,
      value: 'b',
    });
    expect(() => stream.offer(log.stored(1))).to.throw('instead of 2');
    expect(stream.offer(log.stored(2))?.value).to.equal('c');
    expect(stream.next).to.equal(3);
    expect(stream.unanswered).to.equal(2);
  });

  it('sends nothing after a suspected entry until that has a response, even after the last one', () => {
    const log = new MemoryLog().add('a', 'b', 'c', 'd');
    const suspects = { first: entry(0), end: entry(2) };
    const stream = new AppStream(entry(0), log, MAX_UNANSWERED_ENTRIES, undefined, [], suspects);
    for (const at of [0, 1]) {
      stream.offer(log.stored(at));
      expect(stream.full, `after entry ${at}`).to.equal(true);
      stream.check(answer(at));
    }
    stream.offer(log.stored(2));
    expect(stream.full).to.equal(false);
  });

  it('omits no-ops and duplicates, and requests no response for an evicted request', () => {
    const log = new MemoryLog().add('a').addNoOp().add('again', 'old');
    log.skipped.add(2);
    log.forgotten.add(3);
    const stream = new AppStream(entry(0), log);
    expect(stream.offer(log.stored(0))?.request.noset).to.equal(false);
    expect(stream.offer(log.stored(1))).to.equal(undefined);
    expect(stream.offer(log.stored(2))).to.equal(undefined);
    expect(stream.offer(log.stored(3))?.request.noset).to.equal(true);
    expect(stream.first_unanswered).to.equal(0);
    expect(stream.unanswered).to.equal(1);
    expect(stream.check(answer(3))).to.deep.include({ verdict: 'not-awaited' });
    expect(stream.check(answer(1))).to.deep.include({ verdict: 'never-sent' });
    expect(stream.check(answer(2))).to.deep.include({ verdict: 'never-sent' });
    expect(stream.check(answer(0))).to.deep.equal({ verdict: 'answered' });
    expect(stream.first_unanswered).to.equal(undefined);
  });

  itWithMutants('attaches the logged time, which never decreases, if the application requests it', () => {
    const log = new MemoryLog()
      .add('a')
      .addSystemEntry({ time_ms: 2_000 })
      .add('b')
      .addSystemEntry({ time_ms: 1_000 })
      .add('c')
      .addSystemEntry({ time_ms: 3_000 })
      .add('d');
    const sentTimes = (stream: AppStream): (number | undefined)[] =>
      Array.from({ length: 7 - stream.next }, () => stream.offer(log.stored(stream.next))).flatMap(
        (response) => (response === undefined ? [] : [response.time_ms]),
      );
    const source = { logged: undefined as LoggedTime | undefined, time_ms: 2_500, problem: undefined };
    const time = new LogTime(source, undefined);
    const stream = new AppStream(entry(0), log, undefined, time);
    expect(stream.lacks_time).to.equal(true);
    source.logged = { began_ms: 2_000, now_ms: 3_000 };
    expect(stream.lacks_time).to.equal(false);
    expect(sentTimes(stream)).to.deep.equal([2_000, 2_000, 2_000, 3_000]);
    expect(time.read_ms).to.equal(3_000);
    source.time_ms = 3_009;
    expect(time.read_ms, 'the next write may still get this time').to.equal(3_000);
    source.time_ms = 4_000;
    expect(time.read_ms).to.equal(3_990);
    // A restarted application that has loaded a state.
    expect(sentTimes(new AppStream(entry(4), log, undefined, new LogTime(source, 2_000)))).to.deep.equal([
      2_000, 3_000,
    ]);
    expect(sentTimes(new AppStream(entry(0), log)), 'the time was not requested').to.deep.equal(
      Array(4).fill(undefined),
    );
    const wrong = withMutant('time_goes_back', () =>
      sentTimes(new AppStream(entry(0), log, undefined, new LogTime(source, undefined))),
    );
    expect(wrong).to.deep.equal([2_000, 2_000, 1_000, 3_000]);
  });

  itWithMutants(
    'requests a response even for an evicted request if the application can request actions',
    () => {
      const log = new MemoryLog().add('old');
      log.forgotten.add(0);
      const time = { logged: { began_ms: 1, now_ms: 1 }, time_ms: 1, problem: undefined };
      const offered = (): boolean | undefined =>
        new AppStream(entry(0), log, undefined, new LogTime(time, undefined)).offer(log.stored(0))?.request
          .noset;
      expect(offered()).to.equal(false);
      expect(withMutant('silent_entries_unanswered', offered)).to.equal(true);
    },
  );

  it('accepts responses only in log order', () => {
    const log = new MemoryLog().add('a', 'b', 'c', 'd');
    const stream = new AppStream(entry(0), log);
    for (let at = 0; at < 3; at++) stream.offer(log.stored(at));
    const early = stream.check(answer(1));
    expect(early).to.deep.equal({
      verdict: 'out-of-order',
      text: 'entry 1 was answered before entry 0; responses must be in order',
    });
    expect(stream.check(answer(1))).to.deep.include({ verdict: 'twice' });
    expect(stream.check(answer(0))).to.deep.include({ verdict: 'answered' });
    expect(stream.check(answer(0))).to.deep.include({ verdict: 'twice' });
    // The early response has used up entry 1, so entry 2 is next.
    expect(stream.check(answer(2))).to.deep.include({ verdict: 'answered' });
    expect(stream.check(answer(3))).to.deep.equal({
      verdict: 'never-sent',
      text: 'entry 3 was not sent; this stream began at entry 0 and continues at 3',
    });
    stream.offer(log.stored(3));
    stream.discardResponse();
    expect(stream.unanswered).to.equal(0);
    expect(stream.check(answer(3))).to.deep.include({ verdict: 'twice' });
  });

  it('accepts a response without a request id, and rejects one with a different id', () => {
    const log = new MemoryLog().add('a', 'b');
    const stream = new AppStream(entry(0), log);
    stream.offer(log.stored(0));
    stream.offer(log.stored(1));
    const other: Request = { id: clientId(65537), no: requestNumber(2), noset: false };
    expect(stream.check(answer(0, other))).to.deep.equal({
      verdict: 'never-sent',
      text: 'entry 0 was sent with request id 65537, no 1, and answered with id 65537, no 2',
    });
    expect(stream.check(answer(0))).to.deep.include({ verdict: 'answered' });
    expect(stream.check(answer(1, other))).to.deep.include({ verdict: 'answered' });
  });

  it('limits the unanswered entries to its window, and rejects a response to a very old entry', () => {
    const log = new MemoryLog();
    const stream = new AppStream(entry(0), log);
    for (let at = 0; at < MAX_UNANSWERED_ENTRIES; at++) {
      expect(stream.full).to.equal(false);
      stream.offer(log.add('v').stored(at));
    }
    expect(stream.full).to.equal(true);
    expect(() => stream.offer(log.add('v').stored(MAX_UNANSWERED_ENTRIES))).to.throw(
      '256 responses outstanding',
    );
    for (let at = MAX_UNANSWERED_ENTRIES; at < 3000; at++) {
      expect(stream.check(answer(at - MAX_UNANSWERED_ENTRIES)).verdict).to.equal('answered');
      stream.offer(log.add('v').stored(at));
    }
    expect(stream.check(answer(2700)).verdict).to.equal('twice');
    expect(stream.check(answer(5))).to.deep.equal({ verdict: 'not-awaited', text: 'entry 5 is too old' });
  });

  it('never accepts a duplicate, out-of-order or unsolicited response, for any sequence', async () => {
    const answers = fc.array(fc.nat(12), { maxLength: 40 });
    const gaps = fc.uniqueArray(fc.nat(9));
    await fc.assert(
      fc.property(answers, gaps, fc.nat(4), (entries, skipped, first) => {
        const log = new MemoryLog().add('a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'i', 'j');
        for (const at of skipped) log.skipped.add(at);
        const stream = new AppStream(entry(first), log, 3);
        const sent: number[] = [];
        const counted: number[] = [];
        for (const at of entries) {
          while (!stream.full && stream.next < 10) {
            const message = stream.offer(log.stored(stream.next));
            if (message !== undefined) sent.push(message.entry);
          }
          if (stream.check(answer(at)).verdict === 'answered') counted.push(at);
          expect(stream.unanswered).to.be.at.most(3);
        }
        expect(counted).to.deep.equal([...new Set(counted)].sort((a, b) => a - b));
        expect(sent).to.include.members(counted);
        expect(sent).to.deep.equal([...sent].sort((a, b) => a - b));
      }),
    );
  });
});

await loadMutantTests(import.meta.url);
