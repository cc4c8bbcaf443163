import { expect } from 'chai';
import * as fc from 'fast-check';
import { DELAYED_MS } from '../../src/cluster/members/link-trials.js';
import { CAUGHT_UP_ENTRIES } from '../../src/cluster/members/member-list.js';
import { entry } from '../../src/core/types/ids.js';
import { MessageType, type PeerMessage } from '../../src/core/types/message.js';
import { Clock } from '../../src/driver/clock.js';
import {
  CHECK_INTERVAL_MS,
  MAX_DEFERRAL_MS,
  MAX_DEFERRED_ENTRIES,
  MAX_GROUP_ENTRIES,
  ProposalDeferral,
  spareVoters,
} from '../../src/driver/proposal-deferral.js';
import { FRAME_BYTES } from '../../src/wire/bytes/datagram.js';
import { encodeMessage } from '../../src/wire/codec/codec.js';
import { acceptRequest, addressOf, agent, decree, heartbeat } from '../support/make.js';
import { OneAgent } from '../support/one-agent.js';

const FOLLOWERS = [1, 2];

interface Logged {
  readonly to: number;
  readonly message: PeerMessage;
  readonly at_ms: number;
}

/** Agent 0 leads three voters, with a manual clock. The test advances its log directly. */
class Leader {
  readonly state = new OneAgent(0, 3).lead().state;
  /** The messages that entered and left the deferral. */
  readonly offered: Logged[] = [];
  readonly sent: Logged[] = [];
  /** The length of `sent` at each flush. */
  readonly flushes: number[] = [];
  #now_ms = 0;
  #timers: { readonly due_ms: number; readonly done: () => void }[] = [];
  readonly deferral = new ProposalDeferral(this.state, {
    clock: new Clock(() => this.#now_ms),
    after: (ms, done) => {
      const timer = { due_ms: this.#now_ms + ms, done };
      this.#timers.push(timer);
      return () => (this.#timers = this.#timers.filter((other) => other !== timer));
    },
    send: (to, message) => this.sent.push({ to, message, at_ms: this.#now_ms }),
    flush: () => this.flushes.push(this.sent.length),
  });

  get timers(): number {
    return this.#timers.length;
  }

  pass(ms: number): void {
    for (let i = 0; i < ms; i++) {
      this.#now_ms++;
      const due = this.#timers.filter(({ due_ms }) => due_ms <= this.#now_ms);
      this.#timers = this.#timers.filter((timer) => !due.includes(timer));
      for (const { done } of due) done();
    }
  }

  broadcast(message: PeerMessage, alone = false): void {
    for (const to of FOLLOWERS) {
      this.offered.push({ to, message, at_ms: this.#now_ms });
      this.deferral.send(agent(to), message, alone);
    }
  }

  propose(count = 1, value = 'x'): void {
    const term = this.state.proposer.term!;
    const first = term.next;
    term.next = entry(first + count);
    this.deferral.beginGroup();
    for (let e: number = first; e < term.next; e++) {
      this.broadcast(acceptRequest(e, term.round, decree(value)));
    }
  }

  /** All proposals are chosen after the votes of these followers. */
  choose(...voters: number[]): void {
    const { next } = this.state.proposer.term!;
    for (const voter of voters) this.deferral.onVote(agent(voter), entry(next - 1));
    this.state.learner.committed = next;
  }

  write(...voters: number[]): void {
    this.propose();
    this.pass(1);
    this.choose(...voters);
  }

  /** The number of deferred messages for each follower. */
  get deferred(): number[] {
    return FOLLOWERS.map((to) => only(this.offered, to).length - only(this.sent, to).length);
  }
}

function only(log: readonly Logged[], to: number): Logged[] {
  return log.filter((one) => one.to === to);
}

/** A leader that has deferred three proposals for follower 2. */
function deferring(): Leader {
  const leader = new Leader();
  for (let i = 0; i < 4; i++) leader.write(1);
  expect(leader.deferred).to.deep.equal([0, 3]);
  return leader;
}

describe('driver, deferred proposals (spec.md, "Deferred proposals")', () => {
  it('finds spare voters only beside a complete quorum', () => {
    const spare = (count: number, ...needed: number[]): number[] => {
      const voters = Array.from({ length: count }, (_, i) => agent(i));
      return spareVoters(voters, agent(0), new Map(needed.map((voter) => [agent(voter), 7])), entry(7));
    };
    expect([spare(3, 2), spare(4, 1, 3), spare(5, 1, 4)]).to.deep.equal([[1], [2], [2, 3]]);
    expect([spare(1), spare(2), spare(2, 1), spare(3), spare(3, 1, 2), spare(5, 1)].flat()).to.deep.equal([]);
  });

  it('ignores a vote that arrives after the commit', () => {
    const leader = deferring();
    leader.deferral.onVote(agent(2), entry(leader.state.learner.committed - 1));
    leader.write(1);
    expect(leader.deferred).to.deep.equal([0, 4]);
  });

  it('replaces a fast follower that stops voting', () => {
    const leader = deferring();
    leader.propose();
    leader.pass(2 * CHECK_INTERVAL_MS);
    expect(leader.deferred).to.deep.equal([0, 0]);
    leader.choose(2);
    leader.write(2);
    expect(leader.deferred).to.deep.equal([1, 0]);
  });

  it("periodically sends to all, and continues to if the leader's own disk is the slowest", () => {
    const leader = deferring();
    for (let i = 3; i < MAX_DEFERRED_ENTRIES; i++) leader.write(1);
    for (let i = 0; i < 10; i++) {
      leader.write(1, 2);
      expect(leader.deferred).to.deep.equal([0, 0]);
    }
  });

  const IMMEDIATE: Record<string, (leader: Leader) => void> = {
    'a Heartbeat': (leader) => leader.broadcast(heartbeat(0, 0, leader.state.learner.committed)),
    'a retransmission': (leader) => leader.broadcast(acceptRequest(3, 0, decree('x')), true),
    'a large group': (leader) => leader.propose(MAX_GROUP_ENTRIES + 1),
    'a long value': (leader) => leader.propose(1, 'x'.repeat(FRAME_BYTES)),
    'a value that is long only when encoded': (leader) => leader.propose(1, '€'.repeat(700)),
    'a group that follows a pause': (leader) => {
      leader.pass(12);
      leader.propose();
    },
    'a group that follows an open one': (leader) => {
      leader.propose();
      leader.propose();
    },
  };
  for (const [name, send] of Object.entries(IMMEDIATE)) {
    it(`sends ${name} at once, after the deferred proposals`, () => {
      const leader = deferring();
      send(leader);
      expect(leader.deferred).to.deep.equal([0, 0]);
      expect(only(leader.sent, 2).at(-1)?.message).to.equal(leader.offered.at(-1)?.message);
    });
  }

  it('releases proposals in datagrams that fit a frame, which a Heartbeat cannot overtake', () => {
    const leader = deferring();
    leader.propose(MAX_GROUP_ENTRIES, 'x'.repeat(100));
    leader.choose(1);
    let start = leader.sent.length;
    leader.pass(MAX_DEFERRAL_MS);
    expect(leader.flushes).to.have.length.within(2, MAX_GROUP_ENTRIES / 2);
    for (const end of leader.flushes) {
      const texts = leader.sent.slice(start, end).map(({ message }) => encodeMessage(message, addressOf(0)));
      expect(texts.join('\n')).to.have.length.within(1, FRAME_BYTES);
      start = end;
    }
    expect(start).to.equal(leader.sent.length);
  });

  it('sends nothing after a stop', () => {
    const leader = deferring();
    leader.deferral.stop();
    expect(leader.timers).to.equal(0);
    expect(leader.deferred).to.deep.equal([0, 3]);
  });

  it('sends every message once, in order, and too soon for a follower to appear slow or behind', async () => {
    const step = fc.record({
      count: fc.oneof({ arbitrary: fc.constant(1), weight: 5 }, fc.integer({ min: 1, max: 20 })),
      wait_ms: fc.oneof({ arbitrary: fc.nat(2), weight: 10 }, fc.nat(30)),
      voters: fc.oneof({ arbitrary: fc.constant([1]), weight: 10 }, fc.subarray(FOLLOWERS)),
      has_heartbeat: fc.nat(30).map((n) => n === 0),
    });
    expect(MAX_DEFERRAL_MS).to.be.below(DELAYED_MS / 10);
    expect(MAX_DEFERRED_ENTRIES).to.be.below(CAUGHT_UP_ENTRIES / 10);
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 100, size: 'max' }), (steps) => {
        const leader = new Leader();
        for (const { count, wait_ms, voters, has_heartbeat } of steps) {
          leader.propose(count);
          expect(Math.min(...leader.deferred)).to.equal(0);
          expect(Math.max(...leader.deferred)).to.be.at.most(MAX_DEFERRED_ENTRIES);
          leader.pass(wait_ms);
          if (voters.length > 0) leader.choose(...voters);
          if (has_heartbeat) leader.broadcast(heartbeat(0, 0, leader.state.learner.committed));
        }
        leader.pass(MAX_DEFERRAL_MS);
        expect([...leader.deferred, leader.timers]).to.deep.equal([0, 0, 0]);
        for (const to of FOLLOWERS) {
          const offered = only(leader.offered, to);
          const isInTime = ({ message, at_ms }: Logged, i: number): boolean => {
            const limit_ms = message.type === MessageType.AcceptRequest ? MAX_DEFERRAL_MS : 0;
            return message === offered[i]?.message && at_ms - offered[i].at_ms <= limit_ms;
          };
          expect(only(leader.sent, to).every(isInTime)).to.equal(true);
        }
      }),
    );
  });
});
