import { expect } from 'chai';
import { NO_REQUEST } from '../../src/core/types/decree.js';
import { entry, readTicket, type Entry } from '../../src/core/types/ids.js';
import type { SentRead } from '../../src/app/stream/app-reads.js';
import { HangWatch, type ConnectedStep } from '../../src/app/stream/hang-watch.js';

function setUp() {
  const stream = { first_unanswered: entry(3) as Entry | undefined, next: entry(9) };
  const reads = { due: undefined as SentRead | undefined };
  const files = {
    busy: undefined as 'saving' | undefined,
    pending: { step: 'save', entry: entry(9) } as const,
  };
  const hangs: ConnectedStep[] = [];
  let poll = (): void => undefined;
  const watch = new HangWatch({
    ...{ stream, reads, files, isStuck: () => false, hang_ms: 5000 },
    after: (_ms, done) => {
      poll = done;
      return () => undefined;
    },
    onHang: (late) => hangs.push(late),
  });
  return { watch, stream, reads, files, hangs, poll: () => poll() };
}

describe('the watch for an overdue response', () => {
  it('does not count a read that waits behind entries that advance', () => {
    const { stream, reads, hangs, poll } = setUp();
    const read = { ticket: readTicket(1), request: NO_REQUEST, value: 'get' };
    reads.due = { read, entry: entry(9), next: entry(9) };
    for (const at of [3, 4, 5]) {
      stream.first_unanswered = entry(at);
      poll();
    }
    expect(hangs).to.deep.equal([]);
    stream.first_unanswered = undefined;
    for (let i = 0; i < 3; i++) poll();
    expect(hangs).to.deep.equal([{ step: 'read', entry: 9 }]);
  });

  it('does not count an entry whose response may be buffered during a save', () => {
    const { watch, files, hangs, poll } = setUp();
    files.busy = 'saving';
    for (let i = 0; i < 3; i++) poll();
    expect(hangs).to.deep.equal([]);
    expect(watch.wait).to.deep.equal({ step: 'save', entry: 9 });
  });
});
