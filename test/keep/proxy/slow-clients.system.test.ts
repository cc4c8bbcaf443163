import { expect } from 'chai';
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { Duplex } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { MAX_BUFFER_BYTES } from '../../../src/keep/proxy/limits.js';
import { MAX_QUEUED_BYTES, Spill } from '../../../src/keep/proxy/spill.js';
import { TunnelClient, TunnelServer, type TunnelStream } from '../../../src/keep/proxy/tunnel.js';
import { eventually } from '../../support/process.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { readAll, Rig, ROUTES, type Route, type TestProxy } from './rig.js';

const MIB = 2 ** 20;

/** More than the buffers of the proxy and the kernel hold for one connection. */
const FILM = randomBytes(MIB);
const FILM_COPIES = 32;
const HEAD = 'HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n';

describe('the proxy with paused downloads', () => {
  const directory = useTempDirectory();
  const rig = Rig.forEach();

  function start(route: Route, mode: 'tcp' | 'http', options: object = {}) {
    const serve = (socket: Socket): void => {
      socket.write(HEAD);
      for (let i = 0; i < FILM_COPIES; i++) socket.write(FILM);
      socket.end();
    };
    return rig
      .tcpProgram((socket) => socket.once('data', () => serve(socket)))
      .then((port) => rig.cluster(route, port, { modes: [mode], ...options }));
  }

  function request(entry: TestProxy): Socket {
    const client = rig.client(entry);
    client.write('GET / HTTP/1.0\r\n\r\n');
    return client;
  }

  async function bodyDigest(client: Socket): Promise<string> {
    const hash = createHash('sha1');
    let is_body = false;
    client.on('data', (chunk: Buffer) => {
      hash.update(is_body ? chunk : chunk.subarray(chunk.indexOf('\r\n\r\n') + 4));
      is_body = true;
    });
    await once(client, 'end');
    return hash.digest('hex');
  }

  const filmDigest = (): string => {
    const hash = createHash('sha1');
    for (let i = 0; i < FILM_COPIES; i++) hash.update(FILM);
    return hash.digest('hex');
  };

  for (const route of ROUTES) {
    for (const mode of ['tcp', 'http'] as const) {
      it(`frees their memory, and completes them later (${mode}, ${route})`, async () => {
        const { primary, entry } = await start(route, mode);
        const { limits } = primary.proxy;
        const clients = Array.from({ length: 10 }, () => request(entry));
        await eventually('the paused downloads to leave the budget', () => {
          return (limits.spill.bytes > 0 && limits.buffered_bytes <= MAX_QUEUED_BYTES) || undefined;
        });
        expect(await bodyDigest(clients[0]!)).to.equal(filmDigest());
        for (const client of clients) client.resetAndDestroy();
        await eventually('the connections to close', () => limits.counts.connections === 0 || undefined);
        await eventually('the files to go', () => readdirSync(primary.spill_dir).length === 0 || undefined);
        await eventually('the memory to be free', () => limits.buffered_bytes === 0 || undefined);
        expect([limits.spill.bytes, entry.proxy.limits.spill.bytes]).to.deep.equal([0, 0]);
      });
    }
  }

  it('resets a download whose file is lost', async () => {
    const { primary } = await start('on the primary', 'tcp');
    const { limits } = primary.proxy;
    const clients = [request(primary), request(primary)];
    await eventually('a spill', () => limits.spill.bytes >= MAX_BUFFER_BYTES / 2 || undefined);
    for (const name of readdirSync(primary.spill_dir)) rmSync(join(primary.spill_dir, name));
    const results = await Promise.all(clients.map(readAll));
    const whole = HEAD + FILM.toString('latin1').repeat(FILM_COPIES);
    expect(results.map(({ ending }) => ending)).to.include('ECONNRESET');
    for (const { text, ending } of results) {
      expect(ending === 'end' ? text === whole : whole.startsWith(text)).to.equal(true);
    }
  });

  it('removes the files that a crash has left', async () => {
    const spill_dir = join(directory(), 'spill');
    mkdirSync(spill_dir);
    writeFileSync(join(spill_dir, '1'), 'a response');
    (await rig.node({ spill_dir })).proxy.removeLeftovers();
    await eventually('the removal', () => readdirSync(directory()).length === 0 || undefined);
  });

  it("leaves a running node's files when it opens, which precedes the lock of the data directory", async () => {
    const spill_dir = join(directory(), 'spill');
    const file = await new Spill(spill_dir, () => undefined).write([FILM]);
    const { proxy } = await rig.node({ spill_dir });
    // File operations run in order, so this read would follow a removal.
    expect((await proxy.limits.spill.read(file))?.length).to.equal(FILM.length);
  });

  it('retains their data in memory if no file can be written', async () => {
    const file = join(directory(), 'file');
    writeFileSync(file, '');
    const { primary } = await start('on the primary', 'tcp', { spill_dir: join(file, 'spill') });
    const clients = [request(primary), request(primary)];
    await eventually('the warning', () => primary.codes.includes('keep-proxy-spill') || undefined);
    expect(await Promise.all(clients.map(bodyDigest))).to.deep.equal([filmDigest(), filmDigest()]);
  });
});

describe('the windows of a tunnel', () => {
  const directory = useTempDirectory();
  const ENDPOINTS = { address: '127.0.0.1', port: 1, local_address: '127.0.0.1', local_port: 2 };
  const CHUNK = Buffer.alloc(64 * 1024);
  const ignore = (): void => undefined;
  let client: TunnelClient;
  let server: TunnelServer;
  let spill: Spill;
  let accepted: TunnelStream;
  const receivers: TunnelStream[] = [];

  beforeEach(async () => {
    const sockets = [0, 1].map((side): Socket => {
      const write = (chunk: Buffer, _: unknown, done: () => void): void => {
        sockets[1 - side]!.push(chunk);
        done();
      };
      return new Duplex({ read: ignore, write }) as Socket;
    });
    spill = new Spill(join(directory(), 'spill'), ignore);
    client = new TunnelClient(sockets[0]!, 0, spill);
    server = new TunnelServer(sockets[1]!, [], (stream) => {
      accepted = stream;
      stream.accept();
    });
    await nextTurn();
  });

  afterEach(async () => {
    for (const receiver of receivers.splice(0)) receiver.reset();
    client.close();
    server.close();
    spill.clear();
    await eventually('the files to go', () => readdirSync(directory()).length === 0 || undefined);
  });

  /** Opens a stream to a receiver that keeps up. `sendWindow` resolves to the bytes of one round trip. */
  async function download() {
    const receiver = (await client.open({ front: 0, epoch: 1, is_http: false, client: ENDPOINTS }))!;
    const sender = accepted;
    receivers.push(receiver);
    let unread_bytes = 0;
    const onData = ({ length }: Buffer): void => void (unread_bytes -= length);
    receiver.start({ onData, onEnd: ignore, onReset: ignore, onDrain: ignore });
    const sendWindow = async (): Promise<number> => {
      let bytes = CHUNK.length;
      while (sender.write(CHUNK)) bytes += CHUNK.length;
      unread_bytes += bytes;
      await nextTurn();
      return bytes;
    };
    await sendWindow();
    return { receiver, sendWindow, unreadBytes: () => unread_bytes };
  }

  /** Returns downloads that have used up the budget. */
  async function exhaustBudget() {
    const downloads = [];
    for (let i = 0; i < 18; i++) downloads.push(await download());
    expect(await (await download()).sendWindow()).to.equal(MIB / 8);
    return downloads;
  }

  it('return to the budget when their receivers pause, and grow again afterwards', async () => {
    const downloads = await exhaustBudget();
    let sent_bytes = 0;
    for (const { receiver, sendWindow } of downloads) {
      receiver.pause();
      sent_bytes += await sendWindow();
    }
    await eventually('the spill', () => spill.bytes >= sent_bytes - MAX_QUEUED_BYTES || undefined);
    expect(await (await download()).sendWindow()).to.equal(2 * MIB);
    const { receiver, sendWindow, unreadBytes } = downloads[0]!;
    receiver.resume();
    await eventually('the delivery', () => unreadBytes() === 0 || undefined);
    await nextTurn();
    let window_bytes = 0;
    for (let i = 0; i < 30; i++) window_bytes = await sendWindow();
    expect([window_bytes, receiver.is_broken]).to.deep.equal([2 * MIB, false]);
  });

  it('return to the budget when their streams are idle, and grow again afterwards', async () => {
    const [first] = await exhaustBudget();
    client.reclaimWindows();
    client.reclaimWindows();
    await nextTurn();
    expect(await (await download()).sendWindow()).to.equal(2 * MIB);
    expect([await first!.sendWindow(), await first!.sendWindow()]).to.deep.equal([MIB / 8, 2 * MIB]);
  });
});
