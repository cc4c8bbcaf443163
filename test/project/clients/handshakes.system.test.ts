import { EventEmitter } from 'node:events';
import { expect } from 'chai';
import {
  countHandshake,
  withHandshakeSlot,
  MAX_HANDSHAKES,
} from '../../../clients/typescript/handshake-limiter.js';

describe('the TLS handshake limit of a process', () => {
  it('queues further handshakes until one succeeds, fails or times out', async () => {
    const sockets: EventEmitter[] = [];
    const connect = (): void => {
      const socket = new EventEmitter();
      sockets.push(socket);
      countHandshake(socket);
    };
    for (let i = 0; i < MAX_HANDSHAKES + 4; i++) withHandshakeSlot(connect);
    expect(sockets).to.have.length(MAX_HANDSHAKES);
    sockets[0]!.emit('secureConnect');
    // The slot is released only once.
    sockets[0]!.emit('close');
    expect(sockets).to.have.length(MAX_HANDSHAKES + 1);
    sockets[1]!.emit('close');
    expect(sockets).to.have.length(MAX_HANDSHAKES + 2);
    // A caller that no longer needs to connect passes its slot to the next.
    const last = new Promise<void>((resolve) => {
      withHandshakeSlot(() => undefined);
      withHandshakeSlot(resolve);
    });
    await last;
    expect(sockets).to.have.length(MAX_HANDSHAKES + 4);
    for (const socket of sockets) socket.emit('close');
  });
});
