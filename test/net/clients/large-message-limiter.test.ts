import { expect } from 'chai';
import type { ClientConnection } from '../../../src/net/clients/client-listener.js';
import { request, useListeners } from '../listener-harness.js';
import { within } from '../support.js';

/** The number of connections that may have a large request open. */
const SLOTS = 16;
const LARGE = 'x'.repeat(300_000);

describe('net, large requests (spec.md, "Limits")', () => {
  const open = useListeners();

  /** Starts a listener that responds only when the test calls `answer`. */
  async function unresponsiveNode() {
    const answered = new Set<ClientConnection>();
    const harness = await open({
      isBusy: (connection) => !answered.has(connection),
      onEnded: (connection) => connection.close(),
      admission: { openRequests: () => 0, isExempt: () => false },
    });
    const answer = (connection: ClientConnection): void => {
      answered.add(connection);
      harness.listener.wake();
    };
    return { ...harness, answer };
  }

  it('reads large requests from at most 16 connections, and from another after each response', async () => {
    const { connect, messages, answer } = await unresponsiveNode();
    const clients = await Promise.all(Array.from({ length: SLOTS + 2 }, () => connect()));
    for (const client of clients) client.write(`${request(1, LARGE)}\n`);
    const taken = await messages.take(SLOTS);
    // Small requests are still read, also from a new connection.
    (await connect()).write(`${request(2)}\n`);
    expect((await messages.next()).message).to.have.nested.property('request.no', 2);
    expect(messages.all).to.have.length(SLOTS + 1);
    for (const { connection } of taken.slice(0, 2)) answer(connection);
    const later = await messages.take(2);
    const names = new Set([...taken, ...later].map(({ connection }) => connection.id));
    expect(names.size).to.equal(SLOTS + 2);
  });

  it('reads one large request per connection at a time, and preserves the order of requests', async () => {
    const { connect, messages, answer } = await unresponsiveNode();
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

  it('releases the slot of a connection that closes in the middle of a request', async () => {
    const { connect, messages } = await unresponsiveNode();
    const clients = await Promise.all(Array.from({ length: SLOTS }, () => connect()));
    for (const client of clients) client.write(request(1, LARGE).slice(0, 200_000));
    const late = await connect();
    late.write(`${request(2, LARGE)}\n`);
    clients[0]!.socket.destroy();
    expect((await within(messages.next(), 'the last request')).message).to.have.nested.property(
      'request.no',
      2,
    );
  });
});
