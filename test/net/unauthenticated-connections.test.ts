import { expect } from 'chai';
import { once } from 'node:events';
import { Socket } from 'node:net';
import {
  UnauthenticatedConnections,
  type EvictionReason,
} from '../../src/net/common/unauthenticated-connections.js';
import { Inbox } from './support.js';

const LONG_MS = 60_000;

describe('strangers', () => {
  const put_out = new Inbox<EvictionReason>('strangers put out');
  const sockets: Socket[] = [];
  const newSocket = (): Socket => {
    const socket = new Socket();
    sockets.push(socket);
    return socket;
  };
  afterEach(() => {
    for (const socket of sockets.splice(0)) socket.destroy();
  });

  it('are bounded: the one that has waited longest goes when another one comes', async () => {
    const strangers = new UnauthenticatedConnections(3, (why) => put_out.push(why));
    const [first, second, third, ...others] = Array.from({ length: 5 }, newSocket) as [
      Socket,
      Socket,
      Socket,
    ];
    for (const socket of [first, second, third, first]) strangers.give(socket, LONG_MS);
    strangers.know(second);
    for (const socket of others) strangers.give(socket, LONG_MS);
    expect(await put_out.next()).to.equal('crowded');
    expect([first, second, third].map(({ destroyed }) => destroyed)).to.deep.equal([true, false, false]);
    expect(strangers.size).to.equal(3);
    third.destroy();
    await once(third, 'close');
    expect(strangers.size).to.equal(2);
    expect(put_out.all).to.have.length(1);
  });

  it('have a time for each step, and none once they are known', async () => {
    const strangers = new UnauthenticatedConnections(9, (why) => put_out.push(why));
    const [slow, known, quick] = [newSocket(), newSocket(), newSocket()];
    for (const socket of [known, quick, slow]) strangers.give(socket, 1);
    strangers.know(known);
    strangers.give(quick, LONG_MS);
    expect(await put_out.next()).to.equal('silent');
    expect([slow, known, quick].map(({ destroyed }) => destroyed)).to.deep.equal([true, false, false]);
    expect(strangers.size).to.equal(1);
  });
});
