import { EventEmitter } from 'node:events';
import { expect } from 'chai';
import {
  countHandshake,
  withHandshakeSlot,
  MAX_HANDSHAKES,
} from '../../clients/typescript/handshake-limiter.js';

describe('the handshakes of one process', () => {
  it('wait for each other, and go on when one is over, by success, failure or time', async () => {
    const sockets: EventEmitter[] = [];
    const connect = (): void => {
      const socket = new EventEmitter();
      sockets.push(socket);
      countHandshake(socket);
    };
    for (let i = 0; i < MAX_HANDSHAKES + 4; i++) withHandshakeSlot(connect);
    expect(sockets).to.have.length(MAX_HANDSHAKES);
    sockets[0]!.emit('secureConnect');
    // It is counted once only.
    sockets[0]!.emit('close');
    expect(sockets).to.have.length(MAX_HANDSHAKES + 1);
    sockets[1]!.emit('close');
    expect(sockets).to.have.length(MAX_HANDSHAKES + 2);
    // Whoever had no need to connect any more leaves his place to the next.
    const last = new Promise<void>((resolve) => {
      withHandshakeSlot(() => undefined);
      withHandshakeSlot(resolve);
    });
    await last;
    expect(sockets).to.have.length(MAX_HANDSHAKES + 4);
    for (const socket of sockets) socket.emit('close');
  });
});
