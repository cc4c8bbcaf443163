import { expect } from 'chai';
import { TickBudget } from '../../src/net/clients/tick-budget.js';
import type { Message } from '../../src/core/types/message.js';
import { MessageWriter, type Encoded } from '../../src/wire/bytes/message-writer.js';
import { echo, request, response, useListeners, values } from './listener-harness.js';

const MIB = 1024 * 1024;

describe('net: the byte budgets of a tick', () => {
  const open = useListeners();

  it('defers large chunks to the next tick once it is used, but no small ones', async () => {
    const budget = new TickBudget();
    const { promise: retried, resolve } = Promise.withResolvers<undefined>();
    const retry = (): void => resolve(undefined);
    expect([2 * MIB, MIB, 100].map((bytes) => budget.admits(bytes, retry))).to.eql([true, false, true]);
    await retried;
    expect(budget.admits(MIB, retry)).to.equal(true);
  });

  it('loses no input of concurrent clients, even if they half-close their connections', async () => {
    const { connect } = await open({ ...echo, admission: { openRequests: () => 0, isExempt: () => false } });
    const texts = Array.from({ length: 12 }, (_, i) => `${i},`.repeat(20_000));
    const clients = await Promise.all(Array.from({ length: 12 }, () => connect({ allowHalfOpen: true })));
    const input = texts.map((value, i) => `${request(i + 1, value)}\n`).join('');
    for (const client of clients) client.socket.end(input);
    for (const client of clients) {
      for (const value of texts) expect((await client.lines.next())['value'] === value).to.equal(true);
    }
  }).timeout(60_000);

  it('encodes a burst of large responses over several ticks, in order and before the connection closes', async () => {
    const count = 12;
    let encoded = 0;
    let encoded_at_once = 0;
    class CountingWriter extends MessageWriter {
      override write(message: Message): Encoded {
        encoded++;
        return super.write(message);
      }
    }
    const { connect } = await open({
      admission: { openRequests: () => 0, isExempt: () => false },
      newWriter: (from) => new CountingWriter(from),
      onMessage: (connection) => {
        for (let no = 1; no <= count; no++) connection.send(response(no, 'é'.repeat(MIB / 2)));
        connection.sendBytes(Buffer.from('{"value":"bytes"}\n'));
        connection.send(response(count + 1, 'last'));
        connection.close();
        encoded_at_once = encoded;
      },
    });
    const client = await connect();
    client.write(`${request(1)}\n`);
    for (let no = 1; no <= count; no++) expect((await client.lines.next())['request']).to.eql({ no });
    expect(values([await client.lines.next(), await client.lines.next()])).to.eql(['bytes', 'last']);
    expect(encoded_at_once).to.be.at.most(4);
  });
});
