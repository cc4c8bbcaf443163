import { expect } from 'chai';

import { DatagramSize } from '../../../src/net/agents/datagram-size.js';
import { COALESCED_BYTES, FRAME_BYTES, WIDE_BYTES } from '../../../src/wire/bytes/datagram.js';
import { accepted, acceptRequest, decree, heartbeat, prepare, promise } from '../../support/make.js';
import { ManualClock } from '../support.js';

describe('net: datagram size', () => {
  const x = decree('x');
  const proposal = acceptRequest(0, 1, x);
  const vote = accepted(0, 1, x);

  /** A leader's network path to one peer, which delivers datagrams of up to `carries` bytes. */
  class Path {
    carries = Infinity;
    /** The number of upcoming votes to drop. Their entries are chosen without them. */
    lostVotes = 0;
    readonly #clock = new ManualClock();
    readonly #size = new DatagramSize(this.#clock.time_ms);
    #entry = 0;

    /** Proposes a full batch. If it is too large for the path, its entries are retransmitted singly and arrive. */
    group(): number {
      const bytes = this.largest();
      this.#entry += 10;
      this.#size.packed(acceptRequest(this.#entry, 1, x));
      this.#size.sent(bytes, this.#clock.time_ms);
      if (this.lostVotes > 0) this.lostVotes--;
      else if (bytes <= this.carries) this.vote(this.#entry);
      else {
        this.after(100);
        this.retransmit(this.#entry - 9);
        this.after(100);
        this.retransmit(this.#entry);
        this.vote(this.#entry);
      }
      return bytes;
    }

    vote(entry: number): void {
      this.#size.onReceived(accepted(entry, 1, x), this.#clock.time_ms);
    }

    retransmit(entry: number): void {
      this.#size.alone(acceptRequest(entry, 1, x), this.#clock.time_ms);
    }

    after(ms: number): this {
      this.#clock.time_ms += ms;
      return this;
    }

    largest(message: Parameters<DatagramSize['bytes']>[0] = proposal): number {
      return this.#size.bytes(message, this.#clock.time_ms);
    }

    receive(bytes: number): void {
      this.#size.received(bytes, this.#clock.time_ms);
    }

    /** Proposes batches until one has the size `bytes`, and returns the elapsed milliseconds. */
    until(bytes: number): number {
      const from_ms = this.#clock.time_ms;
      while (this.after(100).group() !== bytes) expect(this.#clock.time_ms - from_ms).to.be.below(600_000);
      return this.#clock.time_ms - from_ms;
    }
  }

  it('increases while datagrams arrive', () => {
    const path = new Path();
    expect(path.group()).to.equal(COALESCED_BYTES);
    expect(path.after(1_999).group()).to.equal(COALESCED_BYTES);
    expect(path.after(1).group()).to.equal(WIDE_BYTES);
    expect(path.after(3_600_000).group()).to.equal(WIDE_BYTES);
  });

  it('falls to one frame within a second when larger datagrams are lost, and recovers later', () => {
    const path = new Path();
    path.until(WIDE_BYTES);
    path.carries = FRAME_BYTES;
    expect(path.until(FRAME_BYTES)).to.be.below(1_000);
    expect(path.after(100).group()).to.equal(FRAME_BYTES);
    path.carries = Infinity;
    expect(path.until(COALESCED_BYTES)).to.be.below(300);
  });

  it('does not decrease on a retransmission while large datagrams arrive', () => {
    const path = new Path();
    path.until(WIDE_BYTES);
    for (let i = 0; i < 100; i++) {
      expect(path.after(100).group()).to.equal(WIDE_BYTES);
      path.retransmit(1);
    }
  });

  it('does not decrease after one lost vote if later votes arrive', () => {
    const path = new Path();
    path.until(WIDE_BYTES);
    path.lostVotes = 1;
    for (let i = 0; i < 20; i++) path.after(100).group();
    path.retransmit(1);
    expect(path.group()).to.equal(WIDE_BYTES);
  });

  it('does not count responses, which get no vote, as lost', () => {
    const clock = new ManualClock();
    const size = new DatagramSize(clock.time_ms);
    size.packed(vote);
    size.sent(COALESCED_BYTES, clock.time_ms);
    clock.time_ms += 10_000;
    size.alone(proposal, clock.time_ms);
    expect(size.bytes(proposal, clock.time_ms)).to.be.above(FRAME_BYTES);
  });

  it('does not decrease if votes take longer than the retransmission interval', () => {
    const size = new DatagramSize(0);
    for (let now_ms = 0; now_ms < 60_000; now_ms += 100) {
      const entry = now_ms;
      const bytes = size.bytes(proposal, now_ms);
      expect(bytes).to.be.above(FRAME_BYTES);
      size.packed(acceptRequest(entry, 1, x));
      size.sent(bytes, now_ms);
      // The oldest entry of a batch. The tracked entry, which is the last, is not retransmitted.
      size.alone(acceptRequest(entry - 150, 1, x), now_ms);
      size.onReceived(accepted(entry - 300, 1, x), now_ms);
    }
  });

  it('does not decrease when the peer briefly responds to nothing', () => {
    const path = new Path();
    path.until(WIDE_BYTES);
    path.carries = 0;
    path.group();
    path.carries = Infinity;
    expect(path.after(100).group()).to.equal(WIDE_BYTES);
  });

  for (const [carries, next] of [
    [FRAME_BYTES, COALESCED_BYTES],
    [COALESCED_BYTES, WIDE_BYTES],
  ] as const) {
    it(`doubles the delay before retrying ${next} bytes after each failure, up to 256 s`, () => {
      const path = new Path();
      path.carries = carries;
      path.until(next);
      const delays = Array.from({ length: 9 }, () => {
        path.until(FRAME_BYTES);
        return Math.round(path.until(next) / 1000);
      });
      expect(delays).to.deep.equal([4, 8, 16, 32, 64, 128, 256, 256, 256]);
    });
  }

  it('retries a size soon only if it had worked for a long time', () => {
    for (const served of [true, false]) {
      const path = new Path();
      for (let failure = 0; failure < 4; failure++) {
        path.carries = Infinity;
        path.until(WIDE_BYTES);
        path.after(served ? 60_000 : 0);
        path.carries = FRAME_BYTES;
        path.until(FRAME_BYTES);
        path.carries = Infinity;
      }
      if (served) expect(path.until(WIDE_BYTES)).to.be.below(4_000);
      else expect(path.until(WIDE_BYTES)).to.be.above(16_000);
    }
  });

  it('does not count a size as working before a datagram of that size was sent', () => {
    const path = new Path();
    path.largest();
    path.after(100_000).largest();
    path.carries = FRAME_BYTES;
    path.until(FRAME_BYTES);
    path.carries = Infinity;
    expect(path.until(WIDE_BYTES)).to.be.above(3_000);
  });

  it('suspects the size on a retransmission unless a large datagram was recently acknowledged', () => {
    const size = new DatagramSize(0);
    expect(size.isSuspect(proposal, 0)).to.equal(true);
    expect(size.isSuspect(vote, 0), 'a response mirrors the size of its request').to.equal(false);
    size.packed(acceptRequest(7, 1, x));
    size.sent(COALESCED_BYTES, 0);
    size.onReceived(accepted(7, 1, x), 5);
    expect(size.isSuspect(proposal, 10_004)).to.equal(false);
    expect(size.isSuspect(proposal, 10_005)).to.equal(true);
  });

  it('limits responses to the size of recently received datagrams', () => {
    const path = new Path();
    path.until(WIDE_BYTES);
    for (const response of [vote, promise(0, 1)]) {
      path.after(400);
      expect(path.largest(response), 'nothing was received').to.equal(FRAME_BYTES);
      path.receive(FRAME_BYTES);
      expect(path.largest(response)).to.equal(FRAME_BYTES);
      path.receive(FRAME_BYTES + 1);
      expect(path.largest(response)).to.equal(COALESCED_BYTES);
      path.receive(COALESCED_BYTES + 1);
      expect(path.after(399).largest(response)).to.equal(WIDE_BYTES);
      path.receive(COALESCED_BYTES);
      expect(path.after(1).largest(response)).to.equal(COALESCED_BYTES);
    }
    for (const other of [heartbeat(0, 1), prepare(0, 1)]) expect(path.largest(other)).to.equal(WIDE_BYTES);
  });
});
