import { expect } from 'chai';
import { PeerSeals } from '../../src/keys/peer-seals.js';
import * as keys from '../../src/keys/seal.js';
import { Seal, SEAL_BYTES } from '../../src/keys/seal.js';
import { SeededRandom } from '../support/random.js';
import { sealPair } from './guards.js';
import type { Keys } from './altered.js';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const TEXT = Buffer.from('{"type":6}');

const newPair = (): [Seal, Seal] => sealPair(keys as unknown as Keys);

/** Returns two peers that share a seal. */
function newPeers(): [PeerSeals, PeerSeals] {
  const peers: [PeerSeals, PeerSeals] = [new PeerSeals(), new PeerSeals()];
  agree(peers, 0);
  return peers;
}

/** Simulates a handshake from the first peer to the second. */
function agree([remote, local]: [PeerSeals, PeerSeals], now_ms: number): void {
  const [calling, called] = newPair();
  remote.add(calling, now_ms);
  local.add(called, now_ms);
  calling.isShared = true;
}

function send(from: PeerSeals, text = TEXT): Buffer {
  return Buffer.concat(from.seal(text)!);
}

describe('keys, sealed datagrams', () => {
  it('encrypts a datagram of any length with a constant overhead', () => {
    const [remote, local] = newPeers();
    for (const length of [0, 1, 1_200, 65_000]) {
      const text = Buffer.alloc(length, 'x');
      const datagram = send(remote, text);
      expect(datagram.length).to.equal(length + SEAL_BYTES);
      expect(datagram.includes('xxxx')).to.equal(false);
      expect(local.open(datagram, 0)).to.deep.equal(text);
    }
  });

  it('can be opened only by the intended peer', () => {
    const [remote, local] = newPeers();
    const [, other] = newPeers();
    const datagram = send(remote);
    expect(remote.open(datagram, 0)).to.equal('forged');
    expect(other.open(datagram, 0)).to.equal('unknown-seal');
    expect(local.open(datagram.subarray(0, SEAL_BYTES - 1), 0)).to.equal('unsealed');
    expect(local.open(Buffer.alloc(0), 0)).to.equal('unsealed');
    expect(local.open(datagram, 0)).to.deep.equal(TEXT);
  });

  it('accepts each datagram once, in any order within the replay window', () => {
    const random = new SeededRandom(1);
    const [remote, local] = newPeers();
    const received: Buffer[] = [];
    const in_flight: Buffer[] = [];
    for (let i = 0; i < 8_000; i++) {
      in_flight.push(send(remote));
      if (in_flight.length < 500) continue;
      const [datagram] = in_flight.splice(i % 500 === 0 ? 0 : random.below(in_flight.length), 1);
      // A datagram that a thousand others have overtaken is outside the window.
      const text = local.open(datagram!, 0);
      if (typeof text !== 'string') received.push(datagram!);
      const again = received[received.length - 1 - random.below(Math.min(received.length, 2_000))]!;
      expect(local.open(again, 0)).to.equal('repeated');
    }
    expect(received.length).to.be.above(6_000);
  });

  it('uses the newest seal that the peer is known to have', () => {
    const peers = newPeers();
    const [remote, local] = peers;
    const [calling, called] = newPair();
    expect(new PeerSeals().seal(TEXT)).to.equal(undefined);
    remote.add(calling, 0);
    const early = send(remote);
    local.add(called, 0);
    expect(local.open(early, 0)).to.deep.equal(TEXT);
    calling.isShared = true;
    expect(local.open(send(remote), 0)).to.deep.equal(TEXT);
    expect(remote.open(send(local), 0)).to.deep.equal(TEXT);
    expect(send(remote).readUIntBE(1, 3)).to.equal(calling.name);
  });

  it("switches to a new seal only when a datagram with it comes from the peer's address", () => {
    const [remote, local] = newPeers();
    expect(local.open(send(remote), 0)).to.deep.equal(TEXT);
    const [other_caller, shared] = newPair();
    for (let calls = 0; calls < 20; calls++) local.add(newPair()[1], 0);
    local.add(shared, 0);
    expect(local.open(Buffer.concat(other_caller.seal(TEXT)), 0, false)).to.deep.equal(TEXT);
    expect(remote.open(send(local), 0)).to.deep.equal(TEXT);
    expect(local.open(Buffer.concat(other_caller.seal(TEXT)), 0)).to.deep.equal(TEXT);
    expect(send(local).readUIntBE(1, 3)).to.equal(other_caller.name);
  });

  it('accepts a replaced seal until it has been unused for a minute', () => {
    const peers = newPeers();
    const [remote, local] = peers;
    const [late, later, last] = [send(remote), send(remote), send(remote)];
    agree(peers, HOUR_MS);
    expect(local.open(late, HOUR_MS + MINUTE_MS)).to.deep.equal(TEXT);
    expect(local.open(later, HOUR_MS + 2 * MINUTE_MS)).to.deep.equal(TEXT);
    expect(local.open(last, HOUR_MS + 3 * MINUTE_MS + 1)).to.equal('unknown-seal');
    expect(local.open(send(remote), 9 * HOUR_MS)).to.deep.equal(TEXT);
  });

  it('keeps working after simultaneous handshakes leave each side with a different seal', () => {
    const [remote, local] = [new PeerSeals(), new PeerSeals()];
    const [[first_calling, first_called], [second_calling, second_called]] = [newPair(), newPair()];
    for (const seal of [first_calling, second_called]) remote.add(seal, 0);
    for (const seal of [second_calling, first_called]) local.add(seal, 0);
    first_calling.isShared = second_calling.isShared = true;
    for (let now_ms = 0; now_ms < HOUR_MS; now_ms += MINUTE_MS) {
      expect(local.open(send(remote), now_ms)).to.deep.equal(TEXT);
      expect(remote.open(send(local), now_ms)).to.deep.equal(TEXT);
    }
  });

  it('requests a new seal every hour, and discards the seals of removed keys', () => {
    const [remote] = newPeers();
    expect(new PeerSeals().isDue(0)).to.equal(true);
    expect([remote.isDue(HOUR_MS - 1), remote.isDue(HOUR_MS)]).to.deep.equal([false, true]);
    // A seal that the peer may not have received does not count.
    remote.add(newPair()[0], HOUR_MS);
    expect(remote.isDue(HOUR_MS)).to.equal(true);
    remote.keepOnly(['k', 'l']);
    expect(remote.seal(TEXT)).to.have.length(3);
    remote.keepOnly(['l']);
    expect(remote.seal(TEXT)).to.equal(undefined);
  });

  it('never reuses a key and counter, across handshakes and restarts', () => {
    const random = new SeededRandom(2);
    const peers = newPeers();
    const seen = new Set<string>();
    for (let i = 0; i < 20_000; i++) {
      if (random.chance(0.01)) agree(random.chance(0.5) ? peers : [peers[1], peers[0]], 0);
      if (random.chance(0.002)) peers[random.below(2)] = new PeerSeals();
      const side = random.below(2);
      const head = peers[side]!.seal(TEXT)?.[0]!.toString('hex');
      if (head === undefined) continue;
      expect(seen.has(`${side} ${head}`)).to.equal(false);
      seen.add(`${side} ${head}`);
    }
    expect(seen.size).to.be.above(10_000);
  });
});
