import { expect } from 'chai';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { ProxyServer, MIN_PAUSE_MS, type ProxyOptions, type Upstream } from '../../src/keep/proxy/proxy.js';
import { freePorts } from '../support/cluster-ports.js';
import { eventually } from '../support/process.js';
import {
  MAX_BUFFER_BYTES,
  MAX_TOTAL_BUFFER_BYTES,
  MIN_BUFFER_BYTES,
  ProxyLimits,
} from '../../src/keep/proxy/limits.js';
import { OutputGate } from '../../src/keep/proxy/output-gate.js';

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

  const here = (port: number): Upstream => ({
    type: 'here',
    epoch: 1,
    address: { address: '127.0.0.1', port: String(port) },
  });

  /** Opens a proxy that releases output immediately, unless `options` has another gate. */
  async function front(
    upstream: () => Upstream | undefined,
    options: Partial<ProxyOptions> = {},
  ): Promise<() => Socket> {
    const [own = 0] = await freePorts(1);
    const opened = await ProxyServer.open({
      listen: { address: '127.0.0.1', port: String(own) },
      limits: new ProxyLimits(100, () => expect.fail('a connection was refused')),
      upstream,
      isProgram: () => true,
      onOutput: (_, send) => send(),
      ...options,
    });
    open.push(opened);
    setInterval(() => opened.poll(), 5).unref();
    return () => {
      const client = connect(own, '127.0.0.1').on('error', () => undefined);
      open.push(client);
      return client;
    };
  }

  it('leads nobody to another program that listens in the place of the right one', async () => {
    let is_own = false;
    const asked: boolean[] = [];
    const upstream = here(await program('hello'));
    const visit = await front(() => upstream, {
      isProgram: () => {
        asked.push(is_own);
        return is_own;
      },
    });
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
    const visit = await front(() => ({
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

  it('sends neither data nor the end of the stream before the gate releases them', async () => {
    const upstream = here(await program('hello'));
    const gate = new OutputGate(() => undefined);
    const numbers: number[] = [];
    const visit = await front(() => upstream, { onOutput: (_, send) => void numbers.push(gate.add(send)) });
    const client = visit().resume();
    await eventually('the data to reach the gate', () => numbers[0]);
    for (const socket of open)
      if ('end' in socket && socket.localPort === Number(upstream.address.port)) socket.end();
    await eventually('the end to reach the gate', () => numbers[1]);
    expect([client.bytesRead, client.readableEnded]).to.deep.equal([0, false]);
    gate.release(1);
    await once(client, 'data');
    expect([client.bytesRead, client.readableEnded]).to.deep.equal([5, false]);
    gate.release(2);
    await once(client, 'end');
  });

  it('refuses connections beyond the limit, and accepts them again when one closes', async () => {
    const upstream = here(await program('hello'));
    let refused = 0;
    const limits = new ProxyLimits(2, () => refused++);
    const visit = await front(() => upstream, { limits });
    const [first, second] = [visit(), visit()];
    await Promise.all([once(first, 'data'), once(second, 'data')]);
    expect((await once(visit(), 'error'))[0]).to.have.property('code', 'ECONNRESET');
    expect(refused).to.equal(1);
    first.resetAndDestroy();
    await eventually('the connection to be released', () => limits.connections === 1 || undefined);
    expect(String((await once(visit(), 'data'))[0])).to.equal('hello');
  });

  it('bounds the withheld output, and serves again after an epoch that ended with full buffers', async () => {
    const upstream = here(await program('x'.repeat(2 * MAX_BUFFER_BYTES)));
    const limits = new ProxyLimits(100, () => undefined);
    let [is_open, withheld_bytes] = [false, 0];
    const onOutput = (bytes: number, send: () => void): void =>
      is_open ? send() : void (withheld_bytes += bytes);
    const visit = await front(() => upstream, { limits, onOutput });
    const clients = Array.from({ length: 20 }, () => visit().resume());
    await eventually(
      'the buffers to fill',
      () => limits.buffered_bytes >= MAX_TOTAL_BUFFER_BYTES || undefined,
    );
    await eventually('all clients to connect', () => limits.connections === clients.length || undefined);
    expect(withheld_bytes).to.be.below(MAX_TOTAL_BUFFER_BYTES + 2 * MIN_BUFFER_BYTES * clients.length);
    for (const client of clients) client.resetAndDestroy();
    open.find((one) => one instanceof ProxyServer)?.cut();
    await eventually('the buffers to be released', () => limits.buffered_bytes === 0 || undefined);
    is_open = true;
    const next = visit().resume();
    await eventually('the response', () => next.bytesRead === 2 * MAX_BUFFER_BYTES || undefined);
  });

  describe('on a bad day', () => {
    const sockets: (Socket & { readonly server?: Server })[] = [];
    const note = (message: unknown): void => void sockets.push((message as { socket: Socket }).socket);
    const CHANNELS = ['net.server.socket', 'net.client.socket'];
    before(() => CHANNELS.forEach((channel) => subscribe(channel, note)));
    after(() => CHANNELS.forEach((channel) => unsubscribe(channel, note)));

    it('goes on when connections are refused, and has the system ask whether silent clients are there', async () => {
      const upstream = here(await program('hello'));
      const visit = await front(() => upstream);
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
      const visit = await front(() => {
        polls++;
        return here(port);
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

    it('reads no more for a slow client than that takes', async () => {
      const port = await program('long'.repeat(4_000_000));
      const visit = await front(() => here(port));
      const client = visit();
      const held = await eventually('the program to be read no further', () =>
        sockets.find((socket) => socket.remotePort === port && socket.isPaused()),
      );
      expect(held.bytesRead).to.be.below(16_000_000);
      client.resume();
      await eventually('the client to have all', () => (client.bytesRead === 16_000_000 ? true : undefined));
    });
  });
});
