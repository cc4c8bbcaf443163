import { expect } from 'chai';
import { newReads, type ReadsState } from '../../src/core/state/reads-state.js';
import { heartbeatOf } from '../../src/core/types/heartbeat.js';
import { entry, round } from '../../src/core/types/ids.js';
import { Staleness } from '../../src/driver/staleness.js';

const LEADER = { address: '127.0.0.1', port: '7001' };

describe('driver, how old a node’s log may be (spec.md, "Follower reads")', () => {
  let now_ms = 0;
  let reads: ReadsState;
  let staleness: Staleness;

  beforeEach(() => {
    now_ms = 0;
    reads = newReads(0);
    staleness = new Staleness(reads, () => now_ms);
  });

  function ask(no: number): void {
    reads.question = { no, reads: [], sent: 1 };
    staleness.sending({ ...heartbeatOf(LEADER, round(0)), question: no });
  }

  function tell(question: number, index: number): void {
    reads.question = undefined;
    reads.told = { question, index: entry(index) };
  }

  it('is counted from the first sending of a question, not from its answer', () => {
    ask(1);
    now_ms = 100;
    ask(1);
    now_ms = 150;
    tell(1, 7);
    expect(staleness.within(149)).to.equal(undefined);
    expect(staleness.within(150)).to.equal(7);
  });

  it('is that of the last answer while the next question is open', () => {
    ask(1);
    tell(1, 7);
    now_ms = 100;
    ask(2);
    expect(staleness.within(99)).to.equal(undefined);
    expect(staleness.within(100)).to.equal(7);
    tell(2, 9);
    expect(staleness.within(0)).to.equal(9);
  });

  it('is unknown where nobody has asked, and doesn’t matter to who takes anything', () => {
    expect(staleness.within(1_000_000)).to.equal(undefined);
    expect(staleness.within(Number.MAX_SAFE_INTEGER)).to.equal(0);
    // An answer to another node's question, which passes here when this one leads.
    staleness.sending({ ...heartbeatOf(LEADER, round(0)), question: 5 });
    tell(5, 3);
    expect(staleness.within(1_000_000)).to.equal(undefined);
  });
});
