import { expect } from 'chai';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { ProxyServer, MIN_PAUSE_MS, type Upstream } from '../../src/keep/proxy/proxy.js';
import { freePorts } from '../support/cluster-ports.js';
import { eventually } from '../support/process.js';

describe('keep, the front of a program', () => {
  const open: (Server | Socket | ProxyServer)[] = [];
  afterEach(() => {
    for (const one of open.splice(0)) {
      if ('destroy' in one) one.destroy();
      else one.close();
    }
  });

  /** A program that says its name to everybody. */
  async function program(name: string): Promise<number> {
    const server = createServer((socket) => {
      open.push(socket.on('error', () => undefined));
      socket.write(name);
    });
    open.push(server.listen(0, '127.0.0.1'));
    await once(server, 'listening');
    return (server.address() as { port: number }).port;
  }

  async function front(
    port: number,
    upstream: () => Upstream | undefined,
    isProgram = () => true,
  ): Promise<() => Socket> {
    const [own = 0] = await freePorts(1);
    const listen = { address: '127.0.0.1', port: String(own) };
    const opened = await ProxyServer.open({
      listen,
      port,
      upstream,
      isProgram,
      onOutput: (_, leave) => leave(),
    });
    open.push(opened);
    setInterval(() => opened.leaveEarlier(), 5).unref();
    return () => {
      const client = connect(own, '127.0.0.1').on('error', () => undefined);
      open.push(client);
      return client;
    };
  }

  it('leads nobody to another program that listens in the place of the right one', async () => {
    let is_own = false;
    const asked: boolean[] = [];
    const visit = await front(
      await program('hello'),
      () => ({ type: 'here', epoch: 1 }),
      () => {
        asked.push(is_own);
        return is_own;
      },
    );
    const client = visit();
    const heard = once(client, 'data');
    while (asked.length < 2) await new Promise((resolve) => setImmediate(resolve));
    is_own = true;
    expect(String((await heard)[0])).to.equal('hello');
    expect(asked.at(-1)).to.equal(true);
  });

  it('cuts those off whom it has led to an earlier epoch, though that machine says nothing', async () => {
    const ports = await Promise.all(['first', 'second'].map((name) => program(name)));
    let epoch = 1;
    const visit = await front(0, () => ({
      type: 'there',
      epoch,
      address: { address: '127.0.0.1', port: String(ports[epoch - 1]) },
    }));
    const client = visit();
    expect(String((await once(client, 'data'))[0])).to.equal('first');
    const why = once(client, 'error');
    epoch = 2;
    expect((await why)[0], 'half an answer must not look like a whole one').to.have.property(
      'code',
      'ECONNRESET',
    );
    expect(String((await once(visit(), 'data'))[0])).to.equal('second');
  });

  describe('on a bad day', () => {
    const sockets: (Socket & { readonly server?: Server })[] = [];
    const note = (message: unknown): void => void sockets.push((message as { socket: Socket }).socket);
    const CHANNELS = ['net.server.socket', 'net.client.socket'];
    before(() => CHANNELS.forEach((channel) => subscribe(channel, note)));
    after(() => CHANNELS.forEach((channel) => unsubscribe(channel, note)));

    it('goes on when connections are refused, and has the system ask whether silent clients are there', async () => {
      const visit = await front(await program('hello'), () => ({ type: 'here', epoch: 1 }));
      const client = visit();
      await once(client, 'data');
      const served = sockets.find(({ remotePort }) => remotePort === client.localPort);
      const table = readFileSync('/proc/self/net/tcp', 'latin1')
        .split('\n')
        .map((line) => line.trim().split(/\s+/));
      const portOf = (address = ''): number => Number.parseInt(address.split(':')[1] ?? '', 16);
      const line = table.find(([, , remote]) => portOf(remote) === client.localPort) ?? [];
      expect(line[5], 'the timer of the connection').to.match(/^02:/);
      for (let i = 0; i < 2; i++) served?.server?.emit('error', new Error('accept EMFILE'));
      expect(String((await once(visit(), 'data'))[0])).to.equal('hello');
    });

    it('has one client try for all, as long as nobody listens', async () => {
      const [port = 0] = await freePorts(1);
      let polls = 0;
      const visit = await front(port, () => {
        polls++;
        return { type: 'here', epoch: 1 };
      });
      const before = sockets.length;
      const start_ms = performance.now();
      const clients = Array.from({ length: 20 }, visit);
      await eventually('the clients to have waited for a while', () => (polls > 400 ? true : undefined));
      const most = (performance.now() - start_ms) / MIN_PAUSE_MS + 1;
      // Of each client there are two ends.
      expect(sockets.length - before - 2 * clients.length).to.be.within(2, most);
      const heard = Promise.all(clients.map((client) => once(client, 'data')));
      open.push(createServer((socket) => socket.on('error', () => undefined).end('hello')).listen(port));
      expect((await heard).map(String)).to.deep.equal(clients.map(() => 'hello'));
    });

    it('reads no more for a slow client than that takes, though others may be read again', async () => {
      const port = await program('long'.repeat(2_000_000));
      const visit = await front(port, () => ({ type: 'here', epoch: 1 }));
      const client = visit();
      const held = await eventually('the program to be read no further', () =>
        sockets.find((socket) => socket.remotePort === port && socket.isPaused()),
      );
      const opened = open.find((one) => one instanceof ProxyServer);
      opened?.pause();
      opened?.resume();
      expect(held.isPaused()).to.equal(true);
      client.resume();
      await eventually('the client to have all', () => (client.bytesRead === 8_000_000 ? true : undefined));
    });
  });
});
