import { expect } from 'chai';
import { once } from 'node:events';
import { get, Agent } from 'node:http';
import { connect, type Socket } from 'node:net';
import { json, type Routes } from '../../../src/server/http/routes.js';
import { serveHttp, type HttpOptions, type HttpServer } from '../../../src/server/http/server.js';
import { testGuard, tokenFor } from '../../net/guarded-port.js';
import { freePorts, LOOPBACK } from '../../support/cluster-ports.js';

describe('server, connections over HTTP', () => {
  let server: HttpServer | undefined;
  let sockets: Socket[] = [];
  let port = 0;
  /** Has whoever asks `/slow` answered. */
  let finish = (): void => undefined;
  let onAsked = (): void => undefined;

  const routes: Routes = {
    '/healthz': { methods: ['GET'], open_to: 'everybody', answer: () => json(200, { alive: true }) },
    '/slow': {
      methods: ['GET'],
      open_to: 'read',
      answer: () =>
        new Promise((resolve) => {
          finish = () => resolve(json(200, { slow: true }));
          onAsked();
        }),
    },
  };

  async function serving(options: HttpOptions): Promise<void> {
    [port = 0] = await freePorts(1);
    server = await serveHttp({ address: LOOPBACK, port: String(port) }, routes, options);
  }
  afterEach(async () => {
    for (const socket of sockets) socket.destroy();
    sockets = [];
    await server?.close();
  });

  /** Somebody who says this, and nothing more. */
  async function caller(text: string): Promise<Socket> {
    const socket = connect(port, LOOPBACK).on('error', () => undefined);
    sockets.push(socket);
    await once(socket, 'connect');
    socket.write(text);
    return socket;
  }

  const ask = (path: string): Promise<number | undefined> =>
    new Promise((resolve, reject) => {
      get({ host: LOOPBACK, port, path, agent: false }, (answer) => {
        answer.resume().on('end', () => resolve(answer.statusCode));
      }).on('error', reject);
    });

  for (const how of ['without a key', 'with a key']) {
    it(`have a bound: the one silent longest makes room, and none that is being answered (${how})`, async () => {
      const guard = how === 'with a key' ? testGuard() : undefined;
      const said: string[] = [];
      await serving({ guard, max_connections: 4, log: (_, code) => said.push(code) });
      const asked = new Promise<void>((resolve) => (onAsked = resolve));
      const token = guard === undefined ? '' : `authorization: Bearer ${tokenFor(guard, 'read')}\r\n`;
      const served = await caller(`GET /slow HTTP/1.1\r\nhost: a\r\n${token}\r\n`);
      await asked;
      const half: Socket[] = [];
      for (let i = 0; i < 3; i++) half.push(await caller('POST /slow HTTP/1.1\r\nhost: a\r\ncontent-le'));
      expect(said).to.eql([]);
      const ended = Promise.all(half.slice(0, 2).map((socket) => once(socket, 'close')));
      expect(await ask('/healthz')).to.equal(200);
      await caller('GET');
      await caller('GET');
      await ended;
      expect(new Set(said)).to.eql(new Set(['http-crowded']));
      finish();
      expect(String((await once(served, 'data'))[0])).to.match(/^HTTP\/1.1 200 .*"slow":true/s);
    });
  }

  it('outlast those of balancers, or what is said', async () => {
    await serving({});
    const agent = new Agent({ keepAlive: true });
    const headerOf = async (): Promise<unknown> => {
      const [answer] = (await once(get({ host: LOOPBACK, port, path: '/healthz', agent }), 'response')) as [
        { headers: Record<string, string>; resume: () => void },
      ];
      answer.resume();
      return answer.headers['keep-alive'];
    };
    expect(await headerOf()).to.equal('timeout=620');
    agent.destroy();
    await server?.close();
    await serving({ idle_ms: 20 });
    const socket = await caller('GET /healthz HTTP/1.1\r\nhost: a\r\n\r\n');
    await once(socket.resume(), 'close');
  });
});
