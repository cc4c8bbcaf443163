import { setImmediate as nextTick } from 'node:timers/promises';
import { expect } from 'chai';
import { DatagramBacklog, type DatagramSource } from '../../../src/net/agents/datagram-backlog.js';

const FLOODER: DatagramSource = { address: '127.0.0.1', port: 1 };
const OTHER: DatagramSource = { address: '127.0.0.1', port: 2 };

describe('net: the backlog of datagrams', () => {
  let handled: number[];
  let dropped: number;
  let backlog: DatagramBacklog;

  /** The first byte identifies a datagram. */
  function receive(id: number, bytes: number, source = FLOODER): void {
    backlog.receive(Buffer.alloc(bytes, id), source);
  }

  async function untilEmpty(): Promise<void> {
    while (!backlog.is_empty) await nextTick();
  }

  beforeEach(() => {
    handled = [];
    dropped = 0;
    backlog = new DatagramBacklog({
      handle(bytes) {
        handled.push(bytes[0]!);
        return Math.ceil(bytes.length / 64);
      },
      onOverflow: () => dropped++,
    });
  });

  it('spreads a burst over several ticks in its order, and delays no other source', async () => {
    for (const id of [1, 2, 3, 4, 5]) receive(id, 60_000);
    receive(6, 100);
    receive(7, 100, OTHER);
    expect(handled).to.eql([1, 7]);
    await nextTick();
    receive(8, 100);
    expect(handled).to.eql([1, 7, 2]);
    await untilEmpty();
    expect(handled).to.eql([1, 7, 2, 3, 4, 5, 6, 8]);
  });

  it('drops the newest datagrams beyond 4 MiB, and accepts further ones afterwards', async () => {
    for (let id = 0; id < 100; id++) receive(id, 60_000);
    await untilEmpty();
    expect(handled).to.eql(Array.from({ length: 71 }, (_, id) => id));
    expect(dropped).to.equal(29);
    receive(200, 60_000);
    await untilEmpty();
    expect(handled.at(-1)).to.equal(200);
  });
});
