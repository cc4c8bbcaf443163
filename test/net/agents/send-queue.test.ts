import { expect } from 'chai';

import { Lane, SendQueue, type DatagramSocket } from '../../../src/net/agents/send-queue.js';

describe('net: datagram send queue', () => {
  /** A socket that sends `capacity` datagrams and queues the rest. */
  class MockSocket implements DatagramSocket {
    readonly sent: string[] = [];
    capacity = 0;
    #kept: (() => void)[] = [];

    getSendQueueCount(): number {
      return this.#kept.length;
    }

    send(bytes: Buffer, port: number, _address: string, done: (error: Error | null) => void): void {
      const take = (): void => {
        this.capacity--;
        this.sent.push(`${port} ${bytes.toString().slice(0, 8)}`);
        done(null);
      };
      if (this.capacity > 0) take();
      else this.#kept.push(take);
    }

    open(capacity: number): void {
      this.capacity = capacity;
      while (this.capacity > 0 && this.#kept.length > 0) this.#kept.shift()?.();
    }
  }

  let socket: MockSocket;
  let queue: SendQueue;
  let is_open: boolean;
  let [first, second]: Lane[] = [];

  beforeEach(() => {
    socket = new MockSocket();
    queue = new SendQueue({ socket, onError: (_lane, error) => expect.fail(error.message) });
    is_open = true;
    first = new Lane({ address: '10.0.0.1', port: '1' }, () => is_open);
    second = new Lane({ address: '10.0.0.2', port: '2' }, () => true);
    queue.add(first);
    queue.add(second);
  });

  const send = (lane: Lane | undefined, text: string, urgent = false): boolean =>
    queue.send(lane!, Buffer.from(text), urgent);

  it('sends immediately while the socket accepts datagrams', () => {
    socket.open(3);
    for (const text of ['a', 'b', 'c']) expect(send(first, text)).to.equal(true);
    expect(socket.sent).to.eql(['1 a', '1 b', '1 c']);
  });

  it('queues per destination and serves the destinations in turn', () => {
    for (let i = 0; i < 100; i++) send(first, `first ${i}`);
    for (let i = 0; i < 3; i++) send(second, `second ${i}`);
    socket.open(7);
    expect(socket.sent.filter((text) => text.startsWith('2'))).to.eql([
      '2 second 0',
      '2 second 1',
      '2 second 2',
    ]);
    socket.open(1_000);
    expect(socket.sent).to.have.length(103);
    expect(socket.sent.filter((text) => text.startsWith('1')).at(-1)).to.equal('1 first 99');
  });

  it("drops datagrams above a destination's limit without affecting other destinations", () => {
    const large = 'x'.repeat(60_000);
    let taken = 0;
    while (send(first, large)) expect(++taken).to.be.below(1_000);
    expect(taken).to.be.above(10);
    expect(send(first, 'a heartbeat', true)).to.equal(true);
    for (let i = 0; i < taken - 1; i++) expect(send(second, large)).to.equal(true);
  });

  it('discards queued datagrams for an unreachable destination, except urgent ones', () => {
    send(second, 'fills');
    for (let i = 0; i < 5; i++) send(first, `old ${i}`);
    send(first, 'urgent', true);
    is_open = false;
    socket.open(100);
    expect(socket.sent).to.eql(['2 fills', '1 urgent']);
  });
});
