import { expect } from 'chai';
import type { ClientConnection } from '../../src/net/clients/client-listener.js';
import { request, useListeners } from './listener-harness.js';
import { within } from './support.js';

/** So many connections may have a large request open. */
const PLACES = 16;
const LARGE = 'x'.repeat(300_000);

describe('net, large texts (spec.md, "Limits")', () => {
  const open = useListeners();

  /** A node that answers nothing until the test says so. */
  async function silentNode() {
    const answered = new Set<ClientConnection>();
    const harness = await open({
      isBusy: (connection) => !answered.has(connection),
      onEnded: (connection) => connection.close(),
      intake: { openRequests: () => 0, isExempt: () => false },
    });
    const answer = (connection: ClientConnection): void => {
      answered.add(connection);
      harness.listener.wake();
    };
    return { ...harness, answer };
  }

  it('are taken from a few connections at a time, and from another when one was answered', async () => {
    const { connect, messages, answer } = await silentNode();
    const clients = await Promise.all(Array.from({ length: PLACES + 2 }, () => connect()));
    for (const client of clients) client.write(`${request(1, LARGE)}\n`);
    const taken = await messages.take(PLACES);
    // What is small goes on meanwhile, also from one that comes now.
    (await connect()).write(`${request(2)}\n`);
    expect((await messages.next()).message).to.have.nested.property('request.no', 2);
    expect(messages.all).to.have.length(PLACES + 1);
    for (const { connection } of taken.slice(0, 2)) answer(connection);
    const later = await messages.take(2);
    const names = new Set([...taken, ...later].map(({ connection }) => connection.id));
    expect(names.size).to.equal(PLACES + 2);
  });

  it('come one by one from one connection, with what is small before and behind them', async () => {
    const { connect, messages, answer } = await silentNode();
    const client = await connect();
    const texts = [request(1), request(2, LARGE), request(3), request(4, LARGE), request(5)];
    client.write(`${texts.join('\n')}\n`);
    const first = await messages.take(3);
    (await connect()).write(`${request(9)}\n`);
    await messages.next();
    expect(messages.all).to.have.length(4);
    answer(first[0]!.connection);
    expect((await messages.take(2)).map(({ message }) => 'request' in message && message.request.no)).to.eql([
      4, 5,
    ]);
  });

  it('give their place back when their connection breaks', async () => {
    const { connect, messages } = await silentNode();
    const clients = await Promise.all(Array.from({ length: PLACES }, () => connect()));
    for (const client of clients) client.write(request(1, LARGE).slice(0, 200_000));
    const late = await connect();
    late.write(`${request(2, LARGE)}\n`);
    clients[0]!.socket.destroy();
    expect((await within(messages.next(), 'what came last')).message).to.have.nested.property(
      'request.no',
      2,
    );
  });
});
