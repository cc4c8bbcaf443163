import { expect } from 'chai';
import { newReads, type ReadsState } from '../../src/core/state/reads-state.js';
import { heartbeatOf } from '../../src/core/types/heartbeat.js';
import { entry, round } from '../../src/core/types/ids.js';
import { Staleness } from '../../src/driver/staleness.js';

const LEADER = { address: '127.0.0.1', port: '7001' };

describe('driver, staleness of a follower\'s log (spec.md, "Follower reads")', () => {
  let now_ms = 0;
  let wall_shift_ms = 0;
  let reads: ReadsState;
  let staleness: Staleness;

  beforeEach(() => {
    now_ms = 0;
    wall_shift_ms = 0;
    reads = newReads(0);
    staleness = new Staleness(reads, { now_ms: () => now_ms, wall_ms: () => now_ms + wall_shift_ms });
  });

  function sendRequest(no: number): void {
    reads.read_index_request = { no, reads: [], sent: 1 };
    staleness.sending({ ...heartbeatOf(LEADER, round(0)), question: no });
  }

  function receiveResponse(request_no: number, index: number): void {
    reads.read_index_request = undefined;
    reads.last_response = { request_no, index: entry(index) };
  }

  it('measures the age from the first transmission of the read index request', () => {
    sendRequest(1);
    now_ms = 100;
    sendRequest(1);
    now_ms = 150;
    receiveResponse(1, 7);
    expect(staleness.within(149)).to.equal(undefined);
    expect(staleness.within(150)).to.equal(7);
  });

  it('counts the time for which the machine was suspended, and ignores a wall clock that is set back', () => {
    sendRequest(1);
    receiveResponse(1, 7);
    now_ms = 100;
    wall_shift_ms = 9000;
    expect([staleness.within(9099), staleness.within(9100)]).to.deep.equal([undefined, 7]);
    wall_shift_ms = -9000;
    expect([staleness.within(99), staleness.within(100)]).to.deep.equal([undefined, 7]);
  });

  it('uses the last response while the next request is outstanding', () => {
    sendRequest(1);
    receiveResponse(1, 7);
    now_ms = 100;
    sendRequest(2);
    expect(staleness.within(99)).to.equal(undefined);
    expect(staleness.within(100)).to.equal(7);
    receiveResponse(2, 9);
    expect(staleness.within(0)).to.equal(9);
  });

  it('returns no index without a request of its own, unless the client accepts any age', () => {
    expect(staleness.within(1_000_000)).to.equal(undefined);
    expect(staleness.within(Number.MAX_SAFE_INTEGER)).to.equal(0);
    // A leader also sends this message, as the response to another node's request.
    staleness.sending({ ...heartbeatOf(LEADER, round(0)), question: 5 });
    receiveResponse(5, 3);
    expect(staleness.within(1_000_000)).to.equal(undefined);
  });
});
