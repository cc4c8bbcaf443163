import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { promisify } from 'node:util';
import {
  MAX_BUFFER_BYTES,
  MAX_TOTAL_BUFFER_BYTES,
  MIN_BUFFER_BYTES,
} from '../../../src/keep/proxy/limits.js';
import { MIN_PAUSE_MS } from '../../../src/keep/proxy/router.js';
import { resetNow } from '../../../src/keep/proxy/sockets.js';
import { itWith } from '../../support/it-with.js';
import { freePorts } from '../../support/cluster-ports.js';
import { eventually } from '../../support/process.js';
import { local, promote, readAll, Rig, ROUTES } from './rig.js';

/** Uploads 3 MB twenty times, and reads the response even if sending fails, as browsers and curl do. */
const UPLOAD = `
import socket, sys
for _ in range(20):
    with socket.create_connection(('127.0.0.1', int(sys.argv[1]))) as s:
        try: s.sendall(b'x' * 3000000)
        except OSError: pass
        try: print(s.recv(100).decode())
        except OSError as error: print(error)
`;

describe('the proxy in TCP mode', () => {
  const rig = Rig.forEach();
  const greeter = (text: string): Promise<number> => rig.tcpProgram((socket) => socket.write(text));
  const firstText = async (socket: Socket): Promise<string> => String((await once(socket, 'data'))[0]);

  it('resets a connection whose half-close still waits behind its output', async () => {
    const port = await rig.tcpProgram((socket) =>
      socket.once('data', () => resetNow(socket.end(Buffer.alloc(32 * 1024 * 1024)))),
    );
    const client = rig.client({ port });
    client.write('request');
    expect((await readAll(client)).ending).to.equal('ECONNRESET');
  });

  for (const route of ROUTES) {
    describe(route, () => {
      it('passes large streams and half-closes in both directions, and frees the connection', async () => {
        const { primary, entry } = await rig.cluster(
          route,
          await rig.tcpProgram((socket) => socket.pipe(socket)),
        );
        const digest = (bytes: Buffer): string => createHash('sha1').update(bytes).digest('hex');
        await Promise.all(
          [0, 1, 70_000, 9_000_000].map(async (size) => {
            const bytes = randomBytes(size);
            const { text, ending } = await readAll(rig.client(entry).end(bytes));
            expect([digest(Buffer.from(text, 'latin1')), ending]).to.deep.equal([digest(bytes), 'end']);
          }),
        );
        const used = (): number => primary.proxy.counts.connections + entry.proxy.counts.connections;
        await eventually('the connections to be freed', () => used() === 0 || undefined);
        expect([primary.proxy.is_busy, primary.proxy.limits.buffered_bytes]).to.deep.equal([false, 0]);
      });

      it('passes a reset from the program to the client, after the data that preceded it', async () => {
        const port = await rig.tcpProgram((socket) =>
          socket.once('data', () => socket.write('partial', () => socket.resetAndDestroy())),
        );
        const client = rig.client((await rig.cluster(route, port)).entry);
        client.write('request');
        expect(await readAll(client)).to.deep.equal({ text: 'partial', ending: 'ECONNRESET' });
      });

      it('passes a reset from the client to the program', async () => {
        let received: ReturnType<typeof readAll> | undefined;
        const port = await rig.tcpProgram((socket) => {
          received = readAll(socket);
          socket.write('hello');
        });
        const client = rig.client((await rig.cluster(route, port)).entry);
        await once(client, 'data');
        client.write('partial', () => client.resetAndDestroy());
        expect(await received).to.deep.equal({ text: 'partial', ending: 'ECONNRESET' });
      });

      itWith('python3')(
        'delivers a response that the program sends without reading the request',
        async () => {
          const port = await rig.tcpProgram((socket) =>
            socket.once('data', () => socket.pause().write('413', () => socket.destroy())),
          );
          const { entry } = await rig.cluster(route, port);
          const { stdout } = await promisify(execFile)('python3', ['-c', UPLOAD, String(entry.port)]);
          expect(stdout).to.equal('413\n'.repeat(20));
        },
      );

      for (const ending of ['end', 'ECONNRESET']) {
        it(`sends neither data nor ${ending} before the gate releases them`, async () => {
          let program: Socket | undefined;
          const port = await rig.tcpProgram((socket) => (program = socket).write('hello'));
          const { primary, entry } = await rig.cluster(route, port);
          primary.is_withholding = true;
          const client = rig.client(entry);
          const all = readAll(client);
          const data = await eventually('the data to reach the gate', () => primary.withheld[0]);
          if (ending === 'end') program?.end();
          else program?.resetAndDestroy();
          const last = await eventually('the end to reach the gate', () => primary.withheld[1]);
          expect([client.bytesRead, client.readable]).to.deep.equal([0, true]);
          primary.gate.release(data);
          await once(client, 'data');
          expect([client.bytesRead, client.readable]).to.deep.equal([5, true]);
          primary.gate.release(last);
          expect(await all).to.deep.equal({ text: 'hello', ending });
        });
      }

      it('resets the client at the end of an epoch, and never sends the withheld output', async () => {
        const { primary, entry } = await rig.cluster(
          route,
          await rig.tcpProgram((socket) => socket.end('secret')),
        );
        primary.is_withholding = true;
        const all = readAll(rig.client(entry));
        const last = await eventually('the output to reach the gate', () => primary.withheld[1]);
        primary.proxy.resetConnections();
        primary.gate.release(last);
        expect(await all).to.deep.equal({ text: '', ending: 'ECONNRESET' });
      });

      it('stops reading for a stalled client, and serves the others meanwhile', async () => {
        const size = 40_000_000;
        const programs: Socket[] = [];
        const port = await rig.tcpProgram((socket) => {
          programs.push(socket.end(programs.length === 0 ? Buffer.alloc(size) : 'hello'));
        });
        const { primary, entry } = await rig.cluster(route, port);
        const stalled = rig.client(entry);
        const { limits } = primary.proxy;
        await eventually('the buffer to fill', () => limits.buffered_bytes >= MAX_BUFFER_BYTES || undefined);
        expect(await readAll(rig.client(entry))).to.deep.equal({ text: 'hello', ending: 'end' });
        expect(limits.buffered_bytes).to.be.below(MAX_BUFFER_BYTES + 2 * MIN_BUFFER_BYTES);
        expect(programs[0]?.writableFinished).to.equal(false);
        await once(stalled.resume(), 'end');
        expect(stalled.bytesRead).to.equal(size);
      });
    });
  }

  it('resets a forwarded client when the primary dies, so that a partial response does not look complete', async () => {
    const { primary, entry } = await rig.cluster('through a tunnel', await greeter('partial'));
    const client = rig.client(entry);
    const all = readAll(client);
    await once(client, 'data');
    primary.proxy.close();
    expect(await all).to.deep.equal({ text: 'partial', ending: 'ECONNRESET' });
  });

  it('releases a response of one buffer size with a single confirmation', async () => {
    const size = MAX_BUFFER_BYTES / 2;
    const port = await rig.tcpProgram((socket) => socket.write(Buffer.alloc(size)));
    // `buffered_bytes` includes an overhead for each read, so it can exceed `size` before the last read.
    let withheld_bytes = 0;
    const onOutput = (bytes: number, send: () => void): void => {
      withheld_bytes += bytes;
      primary.gate.add(send);
    };
    const { primary } = await rig.cluster('on the primary', port, { onOutput });
    const client = rig.client(primary).resume();
    await eventually('the response to be read', () => withheld_bytes === size || undefined);
    expect(primary.proxy.limits.buffered_bytes).to.be.above(size);
    primary.gate.release(Infinity);
    await eventually('the response', () => client.bytesRead === size || undefined);
  });

  it('connects no client to another process that listens on the port of the program', async () => {
    let [is_own, checks] = [false, 0];
    const isProgram = (): boolean => ++checks > 0 && is_own;
    const { entry } = await rig.cluster('on the primary', await greeter('hello'), { isProgram });
    const client = rig.client(entry);
    const text = firstText(client);
    await eventually('two checks', () => checks >= 2 || undefined);
    expect(client.bytesRead).to.equal(0);
    is_own = true;
    expect(await text).to.equal('hello');
  });

  it('resets the clients of an earlier primary that is unresponsive', async () => {
    const [first, second, entry] = [await rig.node(), await rig.node(), await rig.node()];
    const route = (to: typeof first, epoch: number): void => {
      entry.upstream = { type: 'tunnel', epoch, address: local(to.node_port) };
    };
    promote(first, await greeter('first'), 1, []);
    promote(second, await greeter('second'), 2, []);
    route(first, 1);
    const client = rig.client(entry);
    const all = readAll(client);
    await once(client, 'data');
    route(second, 2);
    expect(await all).to.deep.equal({ text: 'first', ending: 'ECONNRESET' });
    expect(await firstText(rig.client(entry))).to.equal('second');
  });

  it('reports a primary that accepts no tunnel, and recovers when it does', async () => {
    const [primary, entry, [port = 0]] = [await rig.node(), await rig.node(), await freePorts(1)];
    promote(primary, await greeter('hello'), 1, []);
    entry.upstream = { type: 'tunnel', epoch: 1, address: local(port) };
    const text = firstText(rig.client(entry));
    expect(await eventually('a problem', () => entry.proxy.problem)).to.contain(`127.0.0.1:${port}`);
    await rig.listen(
      createServer((socket) => primary.proxy.acceptTunnel(socket)),
      port,
    );
    expect([await text, entry.proxy.problem]).to.deep.equal(['hello', undefined]);
  });

  it('reports that the primary cannot connect to its program, although the tunnel works, until it can', async () => {
    const [port = 0] = await freePorts(1);
    const { primary, entry } = await rig.cluster('through a tunnel', port);
    const failures = (): boolean[] => [primary, entry].map(({ proxy }) => proxy.has_local_dial_failed);
    expect(failures()).to.eql([false, false]);
    const text = firstText(rig.client(entry));
    await eventually('a failed attempt', () => primary.proxy.has_local_dial_failed || undefined);
    expect(failures()).to.eql([true, false]);
    await rig.listen(
      createServer((socket) => socket.write('hello')),
      port,
    );
    expect(await text).to.equal('hello');
    expect(failures()).to.eql([false, false]);
  });

  it('closes a tunnel that sends an invalid frame', async () => {
    const { primary } = await rig.cluster('on the primary', await greeter('hello'));
    const frames = ['02 000000000001 000002 7b7d', '02 000000000001 000001 7b', '04 000000000001 ffffff'];
    for (const frame of frames) {
      const tunnel = rig.client({ port: primary.node_port });
      tunnel.write(Buffer.from(frame.replaceAll(' ', ''), 'hex'));
      expect((await readAll(tunnel)).text).not.to.contain('hello');
    }
  });

  it('resets a client for which no primary appears in time', async () => {
    const node = await rig.node({ wait_ms: 30 });
    expect(await readAll(rig.client(node))).to.deep.equal({ text: '', ending: 'ECONNRESET' });
  });

  it('refuses connections beyond the limit, and accepts them again when one closes', async () => {
    const { entry } = await rig.cluster('on the primary', await greeter('hello'), { max_connections: 2 });
    const [first, second] = [rig.client(entry), rig.client(entry)];
    await Promise.all([once(first, 'data'), once(second, 'data')]);
    expect((await readAll(rig.client(entry))).ending).to.equal('ECONNRESET');
    expect([entry.codes, entry.proxy.counts.refused_total]).to.deep.equal([['keep-refused'], 1]);
    first.resetAndDestroy();
    await eventually(
      'the connection to be released',
      () => entry.proxy.counts.connections === 1 || undefined,
    );
    expect(await firstText(rig.client(entry))).to.equal('hello');
  });

  it('bounds the withheld output, and serves again after an epoch that ended with full buffers', async () => {
    const { primary } = await rig.cluster('on the primary', await greeter('x'.repeat(2 * MAX_BUFFER_BYTES)));
    const { limits } = primary.proxy;
    primary.is_withholding = true;
    const clients = Array.from({ length: 20 }, () => rig.client(primary).resume());
    await eventually(
      'the buffers to fill',
      () => limits.buffered_bytes >= MAX_TOTAL_BUFFER_BYTES || undefined,
    );
    await eventually('all clients to connect', () => limits.counts.waiting === 0 || undefined);
    expect(limits.buffered_bytes).to.be.below(MAX_TOTAL_BUFFER_BYTES + 2 * MIN_BUFFER_BYTES * clients.length);
    primary.gate.drop();
    primary.proxy.resetConnections();
    expect(limits.buffered_bytes).to.equal(0);
    primary.is_withholding = false;
    const next = rig.client(primary).resume();
    await eventually('the response', () => next.bytesRead === 2 * MAX_BUFFER_BYTES || undefined);
  });

  describe('with its sockets observed', () => {
    const sockets: Socket[] = [];
    const note = (message: unknown): void => void sockets.push((message as { socket: Socket }).socket);
    const CHANNELS = ['net.server.socket', 'net.client.socket'];
    before(() => CHANNELS.forEach((channel) => subscribe(channel, note)));
    after(() => CHANNELS.forEach((channel) => unsubscribe(channel, note)));

    it('enables TCP keepalive, and survives failures of accept', async () => {
      const { entry } = await rig.cluster('on the primary', await greeter('hello'));
      const client = rig.client(entry);
      await once(client, 'data');
      const served = sockets.find(({ remotePort }) => remotePort === client.localPort);
      const portOf = (address = ''): number => Number.parseInt(address.split(':')[1] ?? '', 16);
      const timer = (): string | undefined =>
        readFileSync('/proc/self/net/tcp', 'latin1')
          .split('\n')
          .map((line) => line.trim().split(/\s+/))
          .find(([, own, remote]) => portOf(own) === entry.port && portOf(remote) === client.localPort)?.[5];
      await eventually('the keepalive timer', () => timer()?.startsWith('02:') === true || undefined);
      for (let i = 0; i < 2; i++) served?.server?.emit('error', new Error('accept EMFILE'));
      expect(await firstText(rig.client(entry))).to.equal('hello');
    });

    it('makes one connection attempt for all clients while the program does not listen', async () => {
      const [port = 0] = await freePorts(1);
      let polls = 0;
      const node = await rig.node({
        upstream: () => {
          polls++;
          return { type: 'here', epoch: 1, address: local(port) };
        },
      });
      const [before, start_ms] = [sockets.length, performance.now()];
      const clients = Array.from({ length: 20 }, () => rig.client(node));
      await eventually('the clients to have waited for a while', () => polls > 800 || undefined);
      const most = (performance.now() - start_ms) / MIN_PAUSE_MS + 1;
      // Each client has two ends.
      expect(sockets.length - before - 2 * clients.length).to.be.within(2, most);
      const texts = Promise.all(clients.map(firstText));
      await rig.listen(
        createServer((socket) => socket.end('hello')),
        port,
      );
      expect(await texts).to.deep.equal(clients.map(() => 'hello'));
    });
  });
});
