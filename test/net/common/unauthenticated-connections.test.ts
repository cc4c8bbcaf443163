import { expect } from 'chai';
import { once } from 'node:events';
import { Socket } from 'node:net';
import {
  UnauthenticatedConnections,
  type EvictionReason,
} from '../../../src/net/common/unauthenticated-connections.js';
import { Inbox } from '../support.js';

const LONG_MS = 60_000;

describe('unauthenticated connections', () => {
  const evictions = new Inbox<EvictionReason>('evictions');
  const sockets: Socket[] = [];
  const newSocket = (): Socket => {
    const socket = new Socket();
    sockets.push(socket);
    return socket;
  };
  afterEach(() => {
    for (const socket of sockets.splice(0)) socket.destroy();
  });

  it('closes the oldest connection when a new one exceeds the limit', async () => {
    const connections = new UnauthenticatedConnections(3, (why) => evictions.push(why));
    const [first, second, third, ...others] = Array.from({ length: 5 }, newSocket) as [
      Socket,
      Socket,
      Socket,
    ];
    for (const socket of [first, second, third, first]) connections.setTimeout(socket, LONG_MS);
    connections.know(second);
    for (const socket of others) connections.setTimeout(socket, LONG_MS);
    expect(await evictions.next()).to.equal('crowded');
    expect([first, second, third].map(({ destroyed }) => destroyed)).to.deep.equal([true, false, false]);
    expect(connections.size).to.equal(3);
    third.destroy();
    await once(third, 'close');
    expect(connections.size).to.equal(2);
    expect(evictions.all).to.have.length(1);
  });

  it('closes a connection at its deadline unless it has authenticated or got a new deadline', async () => {
    const connections = new UnauthenticatedConnections(9, (why) => evictions.push(why));
    const [slow, known, quick] = [newSocket(), newSocket(), newSocket()];
    for (const socket of [known, quick, slow]) connections.setTimeout(socket, 1);
    connections.know(known);
    connections.setTimeout(quick, LONG_MS);
    expect(await evictions.next()).to.equal('silent');
    expect([slow, known, quick].map(({ destroyed }) => destroyed)).to.deep.equal([true, false, false]);
    expect(connections.size).to.equal(1);
  });
});
