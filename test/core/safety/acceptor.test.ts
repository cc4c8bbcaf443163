import { expect } from 'chai';

import { NO_OP } from '../../../src/core/types/decree.js';
import { entry } from '../../../src/core/types/ids.js';
import {
  ACCEPT_WINDOW_ENTRIES,
  MAX_HELD_ENTRIES,
  MAX_HELD_LENGTH,
  MAX_PROMISE_BYTES,
  MAX_LARGE_VALUE_COST,
  MAX_VALUE_COST,
  RETAINED_ENTRIES,
} from '../../../src/core/types/limits.js';
import { MessageType, type AcceptRequest } from '../../../src/core/types/message.js';
import { RawValue } from '../../../src/core/types/value.js';
import {
  accepted_at,
  acceptRequest,
  addresses,
  decree,
  heartbeat,
  NOTHING,
  prepare,
} from '../../support/make.js';
import { OneAgent } from '../../support/one-agent.js';

const x = decree('x');
const y = decree('y', 65538);

function promises(one: OneAgent) {
  return one.sent(MessageType.Promise);
}

function nacks(one: OneAgent) {
  return one.sent(MessageType.Nack);
}

function accepts(one: OneAgent) {
  return one.sent(MessageType.Accepted);
}

/** Agent 1 of three. Tests fire its leader timer where a live leader would affect the result. */
function acceptor(): OneAgent {
  return new OneAgent(1);
}

/** A raw value that calls `onParsed` when its text is read. */
class Watched extends RawValue {
  constructor(
    value: string,
    private readonly onParsed: () => void,
  ) {
    super(Buffer.from(JSON.stringify(value)));
  }

  override get text(): string {
    this.onParsed();
    return super.text;
  }
}

describe('core, acceptor (spec.md, "Acceptors")', () => {
  describe('on Prepare', () => {
    it('persists a promise for a higher round before it sends the Promise', () => {
      const one = acceptor();
      one.fast_disk = false;
      one.message(2, prepare(7, 2));
      expect(one.records).to.deep.equal([{ verdict: 'promised', round: 2, owner: 2, entry: 7 }]);
      const [send] = one.of('send');
      expect(send).to.include({ to: 2, after: 1, alone: true });
      expect(send!.message).to.include({
        type: MessageType.Promise,
        entry: 7,
        round: 2,
        length: 0,
        committed: 0,
      });
      expect(promises(one)[0]!.roundvalue).to.deep.equal(NOTHING);
    });

    it('responds to a duplicate Prepare only after the promise is durable', () => {
      const one = acceptor();
      one.fast_disk = false;
      one.message(2, prepare(0, 2)).message(2, prepare(0, 2));
      expect(one.records).to.have.length(1);
      expect(one.of('send')[0]).to.include({ after: 1 });
    });

    it('rejects a second proposer for a round that it has already promised (faults 43)', () => {
      const one = acceptor().message(2, prepare(0, 2)).timer('leader');
      one.message(0, prepare(0, 2));
      expect(promises(one)).to.be.empty;
      expect(nacks(one)).to.have.length(1);
      expect(nacks(one)[0]).to.include({ round: 2, promised: 2 });
      expect(one.state.acceptor.promised).to.deep.equal({ round: 2, owner: 2 });
    });

    it('rejects a round below its promise, for every entry', () => {
      const one = acceptor().message(2, prepare(0, 5)).timer('leader');
      for (const e of [0, 1, 1000]) {
        one.message(0, prepare(e, 3));
        expect(nacks(one)[0]).to.include({ entry: e, round: 3, promised: 5 });
      }
    });

    it('rejects a Prepare while it has a live leader, names that leader and promises nothing', () => {
      const one = acceptor().message(0, heartbeat(0, 0));
      one.message(2, prepare(0, 5));
      const { address, port } = addresses(3)[0]!;
      expect(nacks(one)[0]).to.include({ round: 5, promised: 0, leaderaddress: address, leaderport: port });
      expect(one.records).to.be.empty;
      one.timer('leader').message(2, prepare(0, 5));
      expect(promises(one), 'after the leader timeout').to.have.length(1);
    });

    it('accepts a Prepare from its live leader', () => {
      const one = acceptor().message(0, heartbeat(0, 0)).message(0, prepare(0, 3));
      expect(promises(one)).to.have.length(1);
    });

    it('reports every entry including holes, with the requested entry first and in its own datagram', () => {
      const one = acceptor();
      one
        .message(0, acceptRequest(1, 0, x))
        .message(0, acceptRequest(3, 0, y))
        .timer('leader');
      one.message(2, prepare(0, 2));
      const reported = one.of('send').map(({ message, alone }) => [(message as never)['entry'], alone]);
      expect(reported).to.deep.equal([
        [0, true],
        [1, false],
        [2, false],
        [3, false],
      ]);
      expect(promises(one).map(({ roundvalue }) => roundvalue)).to.deep.equal([
        NOTHING,
        accepted_at(0, x),
        NOTHING,
        accepted_at(0, y),
      ]);
      for (const { length } of promises(one)) expect(length).to.equal(4);
    });

    it('responds for an entry far beyond its log without storing anything for it (faults 49)', () => {
      const one = acceptor().message(2, prepare(10 ** 15, 2));
      expect(promises(one)).to.have.length(1);
      expect(promises(one)[0]).to.include({ entry: 10 ** 15, length: 0 });
      expect(one.state.acceptor.accepted.size).to.equal(0);
    });

    it('reports at most 64 KiB per Prepare, and continues from the entry that the next Prepare requests', () => {
      const one = acceptor();
      const large = decree('v'.repeat(MAX_PROMISE_BYTES / 4));
      for (let e = 0; e < 12; e++) one.message(0, acceptRequest(e, 0, large));
      one.timer('leader').message(2, prepare(0, 2));
      const first = promises(one).length;
      expect(first).to.be.within(2, 6);
      one.message(2, prepare(first, 2));
      expect(promises(one)[0]).to.include({ entry: first });
    });

    it('reports an entry learned by catch-up as accepted in the round just below the requested one', () => {
      const one = acceptor();
      one
        .message(0, acceptRequest(0, 0, y))
        .message(2, heartbeat(2, 2, 2))
        .timer('catch-up');
      one.fetched(2, 0, x).fetched(2, 1, NO_OP).timer('leader');
      expect(one.committed).to.equal(2);
      one.message(0, prepare(0, 9));
      expect(promises(one)[0]!.roundvalue).to.deep.equal(accepted_at(8, x));
      expect(promises(one)[0]).to.include({ committed: 2 });
      one.message(0, prepare(1, 9));
      expect(promises(one)[0]!.roundvalue).to.deep.equal(accepted_at(8, NO_OP));
    });

    it('rejects a Prepare for round 0 if it would have to report a learned entry below round 0', () => {
      const one = acceptor()
        .message(2, heartbeat(2, 2, 1))
        .timer('catch-up')
        .fetched(2, 0, x)
        .timer('leader');
      one.message(0, prepare(0, 0));
      expect(promises(one)).to.be.empty;
      expect(nacks(one)[0]).to.include({ round: 0, promised: 0 });
      expect(one.state.acceptor.promised.round).to.equal(-1);
    });

    it('sends 0, not a negative round, in a Nack when it has promised nothing', () => {
      const one = acceptor().message(0, heartbeat(0, 0)).message(2, prepare(0, 5));
      expect(nacks(one)[0]!.promised).to.equal(0);
    });

    it('persists its commit index before it reports it', () => {
      const one = acceptor();
      one.message(0, acceptRequest(0, 0, x)).message(0, heartbeat(0, 0, 1));
      expect(one.committed).to.equal(1);
      one.fast_disk = false;
      one.timer('leader').message(2, prepare(0, 2));
      expect(one.records.slice(-2)).to.deep.equal([
        { verdict: 'committed', committed: 1 },
        { verdict: 'promised', round: 2, owner: 2, entry: 0 },
      ]);
      expect(one.of('send')[0]).to.include({ after: one.state.journal.appended });
      one.message(0, acceptRequest(1, 2, x));
      expect(nacks(one)).to.have.length(1);
    });

    it('as a candidate, ignores a Prepare below its own round and yields to a higher one', () => {
      const one = acceptor().campaign();
      const { round } = one.state.proposer.candidate!;
      one.message(0, prepare(0, 0));
      expect(one.of('send')).to.be.empty;
      one.message(2, prepare(0, 2));
      expect(round).to.equal(1);
      expect(promises(one)).to.have.length(1);
      expect(one.state.proposer.candidate).to.equal(undefined);
    });
  });

  describe('on AcceptRequest', () => {
    it('accepts a value and raises its promise with a single record (trace 3)', () => {
      const one = acceptor();
      one.fast_disk = false;
      one.message(2, acceptRequest(0, 5, x));
      expect(one.records).to.deep.equal([{ verdict: 'accepted', entry: 0, round: 5, owner: 2, decree: x }]);
      expect(one.state.acceptor.promised).to.deep.equal({ round: 5, owner: 2 });
      expect(one.of('send')[0]).to.include({ to: 2, after: 1 });
      expect(accepts(one)[0]).to.include({ entry: 0, round: 5, value: 'x' });
    });

    it('accepts a round above its promise from an agent that is not its leader', () => {
      const one = acceptor()
        .message(0, heartbeat(0, 0))
        .message(2, acceptRequest(0, 5, x));
      expect(accepts(one)).to.have.length(1);
    });

    it('rejects a round below its promise, and the promised round from another proposer (faults 44)', () => {
      const one = acceptor().message(2, prepare(0, 5));
      for (const r of [0, 4, 5]) {
        one.message(0, acceptRequest(0, r, x));
        expect(accepts(one)).to.be.empty;
        expect(nacks(one)[0]).to.include({ round: r, promised: 5 });
      }
      expect(one.state.acceptor.accepted.size).to.equal(0);
    });

    it('responds to a duplicate without a new record, after the first record is durable (trace 11)', () => {
      const one = acceptor();
      one.fast_disk = false;
      one.message(0, acceptRequest(0, 0, x)).message(0, acceptRequest(0, 0, x));
      expect(one.records).to.have.length(1);
      expect(one.of('send')[0]).to.include({ after: 1 });
    });

    it('sends the vote for a duplicate in its own datagram, in case batching caused the first loss', () => {
      const one = acceptor();
      for (const alone of [false, true]) {
        one.message(0, acceptRequest(0, 0, x));
        expect(one.of('send')).to.have.length(1);
        expect(one.of('send')[0]).to.include({ alone });
      }
    });

    it('reports a second value in the same round and keeps the first value (faults 43)', () => {
      const one = acceptor()
        .message(0, acceptRequest(0, 0, x))
        .message(0, acceptRequest(0, 0, y));
      expect(one.notes).to.include('two-values-at-one-round');
      expect(nacks(one)[0]!.roundvalue).to.deep.equal(accepted_at(0, x));
      expect(one.state.acceptor.accepted.get(entry(0))!.decree).to.deep.equal(x);
    });

    it('treats an equal value with a different id, number or noset flag as a second value', () => {
      for (const other of [
        { ...x, id: 9 as never },
        { ...x, no: 9 as never },
        { ...x, noset: true },
      ]) {
        const one = acceptor()
          .message(0, acceptRequest(0, 0, x))
          .message(0, acceptRequest(0, 0, other));
        expect(one.notes).to.include('two-values-at-one-round');
      }
    });

    it('overwrites a value accepted in a lower round', () => {
      const one = acceptor()
        .message(0, acceptRequest(0, 0, x))
        .message(2, acceptRequest(0, 2, y));
      expect(one.state.acceptor.accepted.get(entry(0))).to.deep.include({ round: 2, decree: y });
    });

    it("accepts entries only within a window above its own or the sender's commit index (faults 49)", () => {
      const one = acceptor().message(0, acceptRequest(ACCEPT_WINDOW_ENTRIES, 0, x));
      expect(one.notes).to.include('beyond-window');
      expect(one.state.acceptor.promised.round, 'the promise is unchanged').to.equal(-1);
      one.message(0, acceptRequest(ACCEPT_WINDOW_ENTRIES - 1, 0, x));
      expect(accepts(one)).to.have.length(1);
      one.message(0, acceptRequest(ACCEPT_WINDOW_ENTRIES, 0, x, 1));
      expect(accepts(one), "the sender's commit index moves the window").to.have.length(1);
      expect(one.state.acceptor.accepted.size).to.equal(2);
    });

    it('limits the number and total length of entries accepted beyond its window during catch-up', () => {
      const ahead = ACCEPT_WINDOW_ENTRIES + 10;
      const fills: ((one: OneAgent) => void)[] = [
        ({ state }) => (state.acceptor.held_length = MAX_HELD_LENGTH),
        ({ state: { acceptor } }) => {
          for (let i = acceptor.accepted.size; i < MAX_HELD_ENTRIES; i++) {
            acceptor.accepted.set(entry(2 * ahead + i), acceptor.accepted.get(entry(ahead))!);
          }
        },
      ];
      for (const fill of fills) {
        const one = acceptor().message(0, acceptRequest(ahead, 0, x, ahead));
        expect(accepts(one), 'below the limit').to.have.length(1);
        fill(one);
        const records = one.records.length;
        one.message(0, acceptRequest(ahead + 1, 0, y, ahead));
        expect(one.notes).to.include('too-far-behind');
        expect(accepts(one)).to.be.empty;
        expect(one.records).to.have.length(records);
        one.message(0, acceptRequest(ahead, 0, x, ahead));
        expect(accepts(one), 'a retransmission').to.have.length(1);
        one.message(0, acceptRequest(ahead, 3, y, ahead));
        expect(accepts(one), 'a replacement of an accepted entry').to.have.length(1);
        one.message(0, acceptRequest(ACCEPT_WINDOW_ENTRIES, 3, y, ahead));
        expect(accepts(one), 'just beyond its own window').to.be.empty;
        one.message(0, acceptRequest(ACCEPT_WINDOW_ENTRIES - 1, 3, y, ahead));
        expect(accepts(one), 'within its own window').to.have.length(1);
      }
    });

    it('votes again after catching up, even if its accepted values have reached the memory limit', () => {
      const ahead = ACCEPT_WINDOW_ENTRIES + 10;
      const one = acceptor();
      one.state.acceptor.held_length = MAX_HELD_LENGTH;
      one.message(0, acceptRequest(ahead, 0, y, ahead));
      expect(one.notes).to.include('too-far-behind');
      one.timer('catch-up');
      expect(one.of('fetch')).to.deep.equal([{ type: 'fetch', peer: 0, first: 0 }]);
      const decrees = Array.from({ length: ahead }, () => x);
      one.fetched(0, 0, ...decrees);
      expect(one.state.learner.committed).to.equal(ahead);
      one.message(0, acceptRequest(ahead, 0, y, ahead));
      expect(accepts(one)).to.have.length(1);
    });

    it('tracks the total length of the accepted values in memory', () => {
      const one = acceptor();
      const held = (): number =>
        one.state.acceptor.accepted.values().reduce((sum, { decree: { value } }) => sum + value.length, 0);
      one.message(0, acceptRequest(0, 0, decree('first'))).message(0, acceptRequest(1, 0, decree('second')));
      expect(one.state.acceptor.held_length).to.equal(held()).and.equal(11);
      one.message(2, acceptRequest(0, 2, decree('first'))).message(2, acceptRequest(1, 2, decree('another')));
      expect(one.state.acceptor.held_length).to.equal(held()).and.equal(12);
      for (let at = 2; at < RETAINED_ENTRIES + 100; at++) {
        one.message(2, acceptRequest(at, 2, decree('x'), at));
      }
      one.message(2, heartbeat(2, 2, RETAINED_ENTRIES + 100));
      expect(one.state.learner.committed).to.equal(RETAINED_ENTRIES + 100);
      expect(one.state.acceptor.held_length)
        .to.equal(held())
        .and.be.within(1, RETAINED_ENTRIES + 12);
    });

    it('votes without parsing the value, and parses it only to compare it or report it in a Promise', () => {
      let reads = 0;
      const raw = (value: string, { e = 0, r = 0 } = {}): AcceptRequest => ({
        ...acceptRequest(e, r, decree('')),
        value: new Watched(value, () => reads++),
      });
      const one = acceptor()
        .message(0, raw('x'))
        .message(0, raw('y', { e: 1 }));
      one.message(0, heartbeat(0, 0, 2));
      expect(one.state.learner.committed).to.equal(2);
      expect(reads).to.equal(0);
      expect(accepts(one)).to.be.empty;
      one.message(0, raw('z', { e: 2 }));
      expect(accepts(one)).to.have.length(1);
      expect(accepts(one)[0]).to.include({ entry: 2 });
      expect(reads).to.equal(0);

      one.message(0, raw('another', { e: 2 }));
      expect(nacks(one), 'a second value in the same round').to.have.length(1);
      one.timer('leader').message(2, prepare(2, 5));
      expect(promises(one)[0]!.roundvalue.value).to.equal('z');
      expect(reads).to.be.above(0);
      one.message(2, raw('x'.repeat(MAX_LARGE_VALUE_COST + 1), { e: 3, r: 5 }));
      expect(one.notes).to.include('value-too-large');
      expect(accepts(one)).to.be.empty;
      one.message(2, raw('x'.repeat(MAX_VALUE_COST - 2), { e: 3, r: 5 }));
      expect(accepts(one), 'over the limit only with its JSON quotes').to.have.length(1);
    });

    it('rejects a value above the maximum size', () => {
      const one = acceptor().message(0, acceptRequest(0, 0, decree('x'.repeat(MAX_LARGE_VALUE_COST + 1))));
      expect(one.notes).to.include('value-too-large');
      expect(one.records).to.be.empty;
    });

    it('accepts a chosen value again in a higher round, but no other value for that entry', () => {
      const one = acceptor()
        .message(0, acceptRequest(0, 0, x))
        .message(0, heartbeat(0, 0, 1));
      one.message(2, acceptRequest(0, 2, x));
      expect(accepts(one)).to.have.length(1);
      one.message(0, acceptRequest(0, 3, y));
      expect(accepts(one)).to.be.empty;
      expect(one.notes).to.include('chosen-otherwise');
    });

    it('drops messages with an implausibly high round (faults 48)', () => {
      const one = acceptor()
        .message(0, acceptRequest(0, 2 ** 30, x))
        .message(0, prepare(0, 2 ** 30));
      expect(one.notes).to.deep.equal(['implausible-round']);
      expect(one.state.seen).to.equal(-1);
    });
  });

  describe('with entries evicted from memory', () => {
    function withHistory(): OneAgent {
      const one = acceptor();
      for (let e = 0; e <= RETAINED_ENTRIES; e++) {
        one.message(0, acceptRequest(e, 0, decree(`v${e}`, 1, e), e));
      }
      return one.message(0, heartbeat(0, 0, RETAINED_ENTRIES + 1)).timer('leader');
    }

    it('loads the entry from the journal before it reports it', () => {
      const one = withHistory();
      expect(one.state.learner.retained).to.equal(1);
      one.message(2, prepare(0, 2));
      const [load] = one.of('load');
      expect(load).to.include({ entry: 0 });
      expect(one.records.at(-1)).to.include({ verdict: 'accepted' });
      const stored = { entry: entry(0), round: 0 as never, decree: decree('v0', 1, 0) };
      one.step({ type: 'loaded', stored, retry: load!.retry });
      expect(promises(one)[0]!.roundvalue).to.deep.equal(accepted_at(0, decree('v0', 1, 0)));
      expect(one.state.loaded).to.equal(undefined);
    });

    it('reports a learned entry in the round just below the requested one', () => {
      const one = withHistory().message(2, prepare(0, 8));
      const stored = { entry: entry(0), round: -1 as never, decree: decree('v0', 1, 0) };
      one.step({ type: 'loaded', stored, retry: one.of('load')[0]!.retry });
      expect(promises(one)[0]!.roundvalue).to.deep.equal(accepted_at(7, decree('v0', 1, 0)));
    });

    it('accepts the entry again in a higher round without keeping it in memory', () => {
      const one = withHistory().message(2, acceptRequest(0, 2, decree('v0', 1, 0)));
      const stored = { entry: entry(0), round: 0 as never, decree: decree('v0', 1, 0) };
      one.step({ type: 'loaded', stored, retry: one.of('load')[0]!.retry });
      expect(one.records.at(-1)).to.include({ verdict: 'accepted', entry: 0, round: 2 });
      expect(accepts(one)).to.have.length(1);
      expect(one.state.acceptor.accepted.has(entry(0))).to.equal(false);
    });
  });
});
