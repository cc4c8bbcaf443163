import { expect } from 'chai';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import {
  MAX_SILENT_CHECKS,
  TunnelClient,
  TunnelServer,
  type TunnelStream,
} from '../../../src/keep/proxy/tunnel.js';

const CLIENT = { address: '127.0.0.1', port: 1, local_address: '127.0.0.1', local_port: 2 };

/** Both sides of a tunnel over a link in memory. Side 0 is the forwarding node. */
class Link {
  isLost: (from: number, chunk: Buffer) => boolean = () => false;
  writes = 0;
  readonly #sockets: Socket[] = [0, 1].map((side) => this.#socket(side));
  readonly #streams: TunnelStream[] = [];
  readonly client = new TunnelClient(this.#sockets[0]!);
  readonly server = new TunnelServer(this.#sockets[1]!, [], (stream) => {
    this.#streams.push(stream);
    stream.accept();
  });

  get broken(): boolean[] {
    return this.#streams.map(({ is_broken }) => is_broken);
  }

  async openStream(): Promise<void> {
    await nextTurn();
    const stream = await this.client.open({ front: 0, epoch: 1, is_http: false, client: CLIENT });
    this.#streams.push(stream!);
  }

  async check(times: number): Promise<void> {
    for (let i = 0; i < times; i++) {
      this.client.checkLiveness();
      this.server.checkLiveness();
      await nextTurn();
    }
  }

  #socket(side: number): Socket {
    const write = (chunk: Buffer, _: unknown, done: () => void): void => {
      this.writes++;
      const copy = Buffer.from(chunk);
      if (!this.isLost(side, chunk)) this.#sockets[1 - side]!.push(copy);
      done();
    };
    return new Duplex({ read: () => undefined, write }) as Socket;
  }
}

describe('proxy: liveness of a tunnel', () => {
  let link: Link;
  afterEach(() => {
    link.client.close();
    link.server.close();
  });

  it('resets the streams at both ends after a partition', async () => {
    link = new Link();
    await link.openStream();
    link.isLost = () => true;
    await link.check(MAX_SILENT_CHECKS + 1);
    expect(link.broken).to.eql([true, true]);
  });

  it('keeps an idle stream across repeated short interruptions', async () => {
    link = new Link();
    await link.openStream();
    for (let i = 0; i < MAX_SILENT_CHECKS; i++) {
      link.isLost = () => true;
      await link.check(2);
      link.isLost = () => false;
      await link.check(2);
    }
    expect(link.broken).to.eql([false, false]);
  });

  it('passes a probe from either end only if a full packet arrives', async () => {
    link = new Link();
    await nextTurn();
    const passed: string[] = [];
    const probe = async (): Promise<void> => {
      link.client.probe(() => passed.push('client'));
      link.server.probe(() => passed.push('server'));
      await nextTurn();
    };
    await probe();
    expect(passed.splice(0)).to.have.members(['client', 'server']);
    let bytes = 0;
    link.isLost = (side, chunk) => {
      if (side === 0) bytes += chunk.length;
      return side === 0;
    };
    await probe();
    expect(passed).to.eql([]);
    expect(bytes).to.be.above(1_500);
  });

  it('reports a delay while a Ping lacks its Pong, and a stall when it closes for that', async () => {
    link = new Link();
    await link.openStream();
    await link.check(2);
    await nextTurn();
    expect(link.client.delay_ms).to.equal(0);
    link.isLost = (side) => side === 1;
    await link.check(1);
    expect([link.client.delay_ms > 0, link.client.has_stalled]).to.eql([true, false]);
    await link.check(MAX_SILENT_CHECKS);
    expect(link.client.has_stalled).to.equal(true);
  });

  it('reports a delay from the first Ping after the first stream', async () => {
    link = new Link();
    await link.openStream();
    link.isLost = (side) => side === 1;
    await link.check(1);
    expect(link.client.delay_ms).to.be.above(0);
  });

  it('sends nothing and stays open without streams', async () => {
    link = new Link();
    await nextTurn();
    const { writes } = link;
    await link.check(2 * MAX_SILENT_CHECKS);
    expect([link.writes, link.client.is_open]).to.eql([writes, true]);
  });
});
