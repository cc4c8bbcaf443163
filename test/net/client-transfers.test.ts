import { expect } from 'chai';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { eventually } from '../support/process.js';
import { request, response, useListeners } from './listener-harness.js';
import { ManualClock } from './support.js';

describe("net: the time of clients' transfers", () => {
  const open = useListeners();

  /** A client whose first request has arrived. */
  async function connected(how?: { reading: boolean }) {
    const clock = new ManualClock();
    const harness = await open({ now_ms: clock.now_ms, redeem: () => true });
    const client = await harness.connect(how);
    client.write(`${request(0)}\n`);
    const { connection } = await harness.messages.next();
    /** Sends a text that ends within a message, and lets `ms` pass after its arrival. */
    const sendPart = async (text: string, ms: number): Promise<void> => {
      const { unfinished_bytes } = connection;
      client.write(text);
      await eventually('the part', () => connection.unfinished_bytes !== unfinished_bytes || undefined);
      await nextTurn();
      clock.time_ms += ms;
    };
    return { ...harness, clock, client, connection, sendPart };
  }

  it('lasts from the first to the latest byte of each request', async () => {
    const { listener, messages, client, sendPart } = await connected();
    await sendPart('{"type":7,', 700);
    await sendPart('"request":{"no":1,', 600);
    await sendPart('"value":"v"}}\n{"type":7,', 100);
    await messages.next();
    expect(listener.takeLongestTransfer_ms()).to.equal(1_300);
    client.write('"request":{"no":2,"value":"v"}}\n');
    await messages.next();
    expect([listener.takeLongestTransfer_ms(), listener.takeLongestTransfer_ms()]).to.eql([100, 0]);
  });

  it('excludes the time between requests, and the padding of a probe', async () => {
    const { listener, messages, client, clock } = await connected();
    for (let no = 1; no <= 2; no++) {
      client.write(`${request(no)}\n${'\t'.repeat(1_000)}`);
      await messages.next();
      await nextTurn();
      clock.time_ms += 5_000;
    }
    expect(listener.takeLongestTransfer_ms()).to.equal(0);
  });

  it('excludes the messages of a peer', async () => {
    const { listener, sendPart } = await connected();
    await sendPart('{"ticket":"00"}\n{"type":7,', 5_000);
    await sendPart('"request":{', 0);
    expect(listener.takeLongestTransfer_ms()).to.equal(0);
  });

  it('includes the time in which a response waits for the connection', async () => {
    const { listener, client, connection, clock } = await connected({ reading: false });
    await eventually('a full connection', async () => {
      connection.send(response(0, 'x'.repeat(500_000)));
      await nextTurn();
      return connection.buffered_bytes > 0 || undefined;
    });
    clock.time_ms += 2_000;
    client.socket.resume();
    await eventually('an empty connection', () => connection.buffered_bytes === 0 || undefined);
    expect(listener.takeLongestTransfer_ms()).to.equal(2_000);
  });
});
