import { expect } from 'chai';
import { once } from 'node:events';
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { onFirstByte } from '../../../src/net/common/first-byte.js';
import { probeLink, transferOverLink, type ProbeSize } from '../../../src/net/common/link-probe.js';

describe('the TCP probe of a link', () => {
  let server: Server;
  afterEach(() => server.close());

  async function probe(onConnection: (socket: Socket) => void, size: ProbeSize = 'ethernet'): Promise<void> {
    server = createServer({ allowHalfOpen: true }, onConnection).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const address = { address: '127.0.0.1', port: `${(server.address() as AddressInfo).port}` };
    await new Promise<void>((resolve) => probeLink(address, address, size, resolve));
  }

  it('succeeds only after the peer has received more than an Ethernet frame', async () => {
    let bytes = 0;
    await probe((socket) =>
      socket.on('data', ({ length }) => (bytes += length)).on('end', () => socket.end()),
    );
    expect(bytes).to.be.above(1_500);
  });

  it('fills a jumbo frame on request', async () => {
    let bytes = 0;
    await probe(
      (socket) => socket.on('data', ({ length }) => (bytes += length)).on('end', () => socket.end()),
      'jumbo',
    );
    expect(bytes).to.be.above(9_216);
  });

  it('sends the data of a trial over four connections, one after another', async () => {
    const events: string[] = [];
    let bytes = 0;
    server = createServer({ allowHalfOpen: true }, (socket) => {
      events.push('open');
      socket.on('data', ({ length }) => (bytes += length));
      socket.on('end', () => {
        events.push('end');
        socket.end();
      });
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const address = { address: '127.0.0.1', port: `${(server.address() as AddressInfo).port}` };
    await new Promise<void>((resolve) => transferOverLink(address, address, 400_000, resolve));
    expect([bytes, events.join()]).to.eql([400_000, 'open,end,open,end,open,end,open,end']);
  });

  it('does not succeed on a reset', async () => {
    server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const address = { address: '127.0.0.1', port: `${(server.address() as AddressInfo).port}` };
    let has_succeeded = false;
    probeLink(address, address, 'ethernet', () => (has_succeeded = true));
    const [socket] = (await once(server, 'connection')) as [Socket];
    await once(socket, 'data');
    socket.resetAndDestroy();
    server.close();
    // The reset is handled before a later probe is complete.
    await probe((next) => next.resume().end());
    expect(has_succeeded).to.equal(false);
  });

  it('is not mistaken for a client by a node with a key', async () => {
    const callers: unknown[] = [];
    await probe((socket) =>
      onFirstByte(socket, (caller) => {
        callers.push(caller);
        socket.destroy();
      }),
    );
    expect(callers).to.deep.equal([]);
  });
});
