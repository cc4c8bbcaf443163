import { expect } from 'chai';
import { once } from 'node:events';
import { Duplex } from 'node:stream';
import type { Socket } from 'node:net';
import { connect, createServer } from 'node:tls';
import { authorityCertificate, nodeCertificate } from '../../../src/keys/certificate.js';
import { onFirstByte, type Caller } from '../../../src/net/common/first-byte.js';
import { newKey, usePipes } from '../../keys/support.js';

describe('the first byte of a connection', () => {
  const pipe = usePipes();
  const callerOn = (socket: Socket): Promise<Caller> =>
    new Promise((resolve) => onFirstByte(socket, resolve));

  /** Reads until the other side ends the stream. */
  async function rest(socket: Socket): Promise<string> {
    let text = '';
    socket.on('data', (chunk: Buffer) => (text += chunk.toString('latin1')));
    await once(socket, 'end');
    return text;
  }

  it('detects the protocol without consuming any of its data', async () => {
    const cases = [
      ['{"type":11}\n', 'plain', '{"type":11}\n'],
      [' \n{}', 'plain', ' \n{}'],
      ['G', 'plain', 'G'],
      ['\x16\x03\x01', 'tls', '\x16\x03\x01'],
      ['\x01\x16\x03', 'agent', '\x16\x03'],
      ['\x01', 'agent', ''],
      ['', 'plain', ''],
    ] as const;
    for (const [sent, caller, left] of cases) {
      const [remote, local] = await pipe();
      remote.end(Buffer.from(sent, 'latin1'));
      const found = await new Promise((resolve) => {
        onFirstByte(local, (detected) => void rest(local).then((text) => resolve([detected, text])));
      });
      expect(found, JSON.stringify(sent)).to.deep.equal([caller, left]);
    }
  });

  it('waits for the first byte and preserves the data that follows', async () => {
    const [remote, local] = await pipe();
    const caller = callerOn(local);
    remote.write('{');
    expect(await caller).to.equal('plain');
    const text = rest(local);
    remote.write('"type":');
    remote.end('11}');
    expect(await text).to.equal('{"type":11}');
  });

  it('passes a TLS connection to a non-listening server, even if the ClientHello arrives byte by byte', async () => {
    const key = newKey();
    const [remote, local] = await pipe();
    const server = createServer({ ...nodeCertificate(key, [], Date.now()), minVersion: 'TLSv1.3' });
    server.on('secureConnection', (socket) => socket.pipe(socket));
    const slowly = new Duplex({
      read: () => undefined,
      write(chunk: Buffer, _encoding, done) {
        for (const byte of chunk) remote.write(Buffer.from([byte]));
        done();
      },
    });
    remote.setNoDelay().on('data', (chunk) => slowly.push(chunk));
    const client = connect({ socket: slowly, ca: authorityCertificate(key), servername: 'paxosd' });
    expect(await callerOn(local)).to.equal('tls');
    server.emit('connection', local);
    client.write('{}\n');
    expect(String((await once(client, 'data'))[0])).to.equal('{}\n');
    client.destroy();
  });
});
