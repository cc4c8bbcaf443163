import { expect } from 'chai';
import { OpenStreams } from '../../../../src/server/http/requests/open-streams.js';

describe('the event streams of a node', () => {
  let is_connected: boolean;
  let timer: (() => void) | undefined;
  let streams: OpenStreams;

  beforeEach(() => {
    is_connected = true;
    timer = undefined;
    streams = new OpenStreams({
      max_streams: 2,
      isConnected: () => is_connected,
      after: (_ms, done) => {
        timer = done;
        return () => (timer = undefined);
      },
    });
  });

  function pass(ms: number): void {
    for (let at_ms = 0; at_ms < ms; at_ms += 500) timer?.();
  }

  it('are refused at the limit until one ends', () => {
    const [first, second, third] = [new AbortController(), new AbortController(), new AbortController()];
    expect([streams.add(first), streams.add(second)]).to.eql([undefined, undefined]);
    expect(streams.add(third)).to.include('2 event streams are already open');
    first.abort();
    expect([streams.add(third), second.signal.aborted]).to.eql([undefined, false]);
  });

  it('survive an election, and end after 5 s without a leader', () => {
    const stream = new AbortController();
    streams.add(stream);
    for (const state of [false, true, false]) {
      is_connected = state;
      pass(4500);
    }
    expect(stream.signal.aborted).to.equal(false);
    pass(500);
    expect([stream.signal.aborted, timer]).to.eql([true, undefined]);
  });
});
