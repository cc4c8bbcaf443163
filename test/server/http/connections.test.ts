import { expect } from 'chai';
import { once } from 'node:events';
import { get, Agent } from 'node:http';
import { connect, type Socket } from 'node:net';
import { json, type Routes } from '../../../src/server/http/routes.js';
import { serveHttp, type HttpOptions, type HttpServer } from '../../../src/server/http/server.js';
import { testGuard, tokenFor } from '../../net/guarded-port.js';
import { freePorts, LOOPBACK } from '../../support/cluster-ports.js';

describe('HTTP connections', () => {
  let server: HttpServer | undefined;
  let sockets: Socket[] = [];
  let port = 0;
  /** Completes the pending request for `/slow`. */
  let finish = (): void => undefined;
  let onRequest = (): void => undefined;

  const routes: Routes = {
    '/healthz': { methods: ['GET'], open_to: 'everybody', answer: () => json(200, { alive: true }) },
    '/slow': {
      methods: ['GET'],
      open_to: 'read',
      answer: () =>
        new Promise((resolve) => {
          finish = () => resolve(json(200, { slow: true }));
          onRequest();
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

  /** Opens a connection that sends only this text. */
  async function caller(text: string): Promise<Socket> {
    const socket = connect(port, LOOPBACK).on('error', () => undefined);
    sockets.push(socket);
    await once(socket, 'connect');
    socket.write(text);
    return socket;
  }

  const statusOf = (path: string): Promise<number | undefined> =>
    new Promise((resolve, reject) => {
      get({ host: LOOPBACK, port, path, agent: false }, (response) => {
        response.resume().on('end', () => resolve(response.statusCode));
      }).on('error', reject);
    });

  for (const how of ['without a key', 'with a key']) {
    it(`closes the longest idle connection at the limit, but none with a request in progress (${how})`, async () => {
      const guard = how === 'with a key' ? testGuard() : undefined;
      const codes: string[] = [];
      await serving({ guard, max_connections: 4, log: (_, code) => codes.push(code) });
      const received = new Promise<void>((resolve) => (onRequest = resolve));
      const token = guard === undefined ? '' : `authorization: Bearer ${tokenFor(guard, 'read')}\r\n`;
      const served = await caller(`GET /slow HTTP/1.1\r\nhost: a\r\n${token}\r\n`);
      await received;
      const half: Socket[] = [];
      for (let i = 0; i < 3; i++) half.push(await caller('POST /slow HTTP/1.1\r\nhost: a\r\ncontent-le'));
      expect(codes).to.eql([]);
      const ended = Promise.all(half.slice(0, 2).map((socket) => once(socket, 'close')));
      expect(await statusOf('/healthz')).to.equal(200);
      await caller('GET');
      await caller('GET');
      await ended;
      expect(new Set(codes)).to.eql(new Set(['http-crowded']));
      finish();
      expect(String((await once(served, 'data'))[0])).to.match(/^HTTP\/1.1 200 .*"slow":true/s);
    });
  }

  it('keeps idle connections longer than load balancers do, unless a timeout is configured', async () => {
    await serving({});
    const agent = new Agent({ keepAlive: true });
    const headerOf = async (): Promise<unknown> => {
      const [response] = (await once(get({ host: LOOPBACK, port, path: '/healthz', agent }), 'response')) as [
        { headers: Record<string, string>; resume: () => void },
      ];
      response.resume();
      return response.headers['keep-alive'];
    };
    expect(await headerOf()).to.equal('timeout=620');
    agent.destroy();
    await server?.close();
    await serving({ idle_ms: 20 });
    const socket = await caller('GET /healthz HTTP/1.1\r\nhost: a\r\n\r\n');
    await once(socket.resume(), 'close');
  });
});
