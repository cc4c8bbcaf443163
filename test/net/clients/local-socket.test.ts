import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { setImmediate } from 'node:timers/promises';
import { expect } from 'chai';
import { LocalSocket } from '../../../src/net/clients/local-socket.js';

describe('LocalSocket', () => {
  it('delivers text and bytes in order, and then the end', async () => {
    const [client, server] = LocalSocket.pair();
    client.write('é');
    client.write(Buffer.from('b'));
    client.end('c');
    expect(await text(server)).to.equal('ébc');
  });

  it('does not complete a write while the reader is paused and full', async () => {
    const [client, server] = LocalSocket.pair();
    let is_written = false;
    server.write(Buffer.alloc(1 << 20), () => (is_written = true));
    await setImmediate();
    expect([is_written, server.writableLength]).to.eql([false, 1 << 20]);
    client.resume();
    await once(server, 'drain');
    expect(is_written).to.equal(true);
  });

  it('closes the other end after the data that preceded the close', async () => {
    const [client, server] = LocalSocket.pair();
    const received: string[] = [];
    server.on('data', (chunk: Buffer) => received.push(chunk.toString()));
    await setImmediate();
    client.write('last');
    client.destroy();
    await once(server, 'close');
    expect(received).to.eql(['last']);
  });
});
