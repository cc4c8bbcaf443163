import { expect } from 'chai';

import { Lane, SendQueue, type DatagramSocket } from '../../src/net/agents/send-queue.js';

describe('net: datagrams that the system does not take', () => {
  /** A socket that takes as much as it is told to; what it was given beyond that waits in it. */
  class Valve implements DatagramSocket {
    readonly sent: string[] = [];
    room = 0;
    #kept: (() => void)[] = [];

    getSendQueueCount(): number {
      return this.#kept.length;
    }

    send(bytes: Buffer, port: number, _address: string, done: (error: Error | null) => void): void {
      const take = (): void => {
        this.room--;
        this.sent.push(`${port} ${bytes.toString().slice(0, 8)}`);
        done(null);
      };
      if (this.room > 0) take();
      else this.#kept.push(take);
    }

    open(room: number): void {
      this.room = room;
      while (this.room > 0 && this.#kept.length > 0) this.#kept.shift()?.();
    }
  }

  let valve: Valve;
  let queue: SendQueue;
  let isOpen: boolean;
  let [first, second]: Lane[] = [];

  beforeEach(() => {
    valve = new Valve();
    queue = new SendQueue({ socket: valve, onError: (_lane, error) => expect.fail(error.message) });
    isOpen = true;
    first = new Lane({ address: '10.0.0.1', port: '1' }, () => isOpen);
    second = new Lane({ address: '10.0.0.2', port: '2' }, () => true);
    queue.add(first);
    queue.add(second);
  });

  const send = (lane: Lane | undefined, text: string, urgent = false): boolean =>
    queue.send(lane!, Buffer.from(text), urgent);

  it('leave at once while it takes them', () => {
    valve.open(3);
    for (const text of ['a', 'b', 'c']) expect(send(first, text)).to.equal(true);
    expect(valve.sent).to.eql(['1 a', '1 b', '1 c']);
  });

  it('wait for each destination by itself, and take turns', () => {
    for (let i = 0; i < 100; i++) send(first, `first ${i}`);
    for (let i = 0; i < 3; i++) send(second, `second ${i}`);
    valve.open(7);
    expect(valve.sent.filter((text) => text.startsWith('2'))).to.eql([
      '2 second 0',
      '2 second 1',
      '2 second 2',
    ]);
    valve.open(1_000);
    expect(valve.sent).to.have.length(103);
    expect(valve.sent.filter((text) => text.startsWith('1')).at(-1)).to.equal('1 first 99');
  });

  it('are dropped beyond a share that no other destination can use up', () => {
    const large = 'x'.repeat(60_000);
    let taken = 0;
    while (send(first, large)) expect(++taken).to.be.below(1_000);
    expect(taken).to.be.above(10);
    expect(send(first, 'a heartbeat', true)).to.equal(true);
    for (let i = 0; i < taken - 1; i++) expect(send(second, large)).to.equal(true);
  });

  it('are not sent any more to who has fallen silent meanwhile, unless they are urgent', () => {
    send(second, 'fills');
    for (let i = 0; i < 5; i++) send(first, `old ${i}`);
    send(first, 'urgent', true);
    isOpen = false;
    valve.open(100);
    expect(valve.sent).to.eql(['2 fills', '1 urgent']);
  });
});
