import { createServer, type AddressInfo } from 'node:net';

import { expect } from 'chai';

import type { Address } from '../../../src/core/types/address.js';
import { probePort } from '../../../src/net/common/probe-port.js';
import { freeAddresses, LOOPBACK } from '../support.js';

const SELF: Address = { address: LOOPBACK, port: '7001' };

/** An address reserved for documentation (RFC 5737), so it is neither local nor reachable. */
const NOWHERE: Address = { address: '192.0.2.1', port: '7001' };

function probe(peer: Address, self = SELF, timeout_ms = 1_000): Promise<string> {
  return new Promise((resolve) => probePort(self, peer, resolve, timeout_ms));
}

describe('net: port probe', () => {
  it('reports a listening port, and disconnects without sending data', async () => {
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(0, LOOPBACK, resolve));
    const received = new Promise<string>((resolve) => {
      server.on('connection', (socket) => {
        let text = '';
        socket.on('data', (chunk: Buffer) => (text += chunk.toString()));
        socket.on('error', () => undefined);
        socket.on('close', () => resolve(text));
      });
    });
    const { port } = server.address() as AddressInfo;
    expect(await probe({ address: LOOPBACK, port: String(port) })).to.equal('listens');
    expect(await received).to.equal('');
    await new Promise((resolve) => server.close(resolve));
  });

  it('reports a closed port as refused', async () => {
    const [free] = await freeAddresses(1);
    expect(await probe(free!)).to.equal('refused');
  });

  it('reports unknown if the local address cannot be bound or the peer is unreachable', async () => {
    const [free] = await freeAddresses(1);
    expect(await probe(free!, NOWHERE)).to.equal('unknown');
    expect(await probe(NOWHERE, SELF, 50)).to.equal('unknown');
  });

  it('invokes no callback after it is cancelled', async () => {
    const [free] = await freeAddresses(1);
    const results: string[] = [];
    const end = probePort(SELF, free!, (result) => results.push(result));
    end();
    expect(await probe(free!), 'a later probe completes').to.equal('refused');
    expect(results).to.eql([]);
  });
});
