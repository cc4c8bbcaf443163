import { expect } from 'chai';
import { PeerReader } from '../../../src/net/agents/peer-reader.js';

const PEER = { address: '127.0.0.1', port: '7002' };

describe('PeerReader', () => {
  it('stops reading a datagram that consists of invalid lines', () => {
    let dropped = 0;
    const reader = new PeerReader(PEER, PEER, () => dropped++);
    expect(reader.read(Buffer.from('{\n'.repeat(30_000)))).to.eql([]);
    expect(dropped).to.equal(32);
  });
});
