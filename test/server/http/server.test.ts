import { EventEmitter, once } from 'node:events';
import { get } from 'node:http';
import { expect } from 'chai';
import { json, type Answer, type Route } from '../../../src/server/http/routes.js';
import { serveHttp, type HttpServer } from '../../../src/server/http/server.js';
import { stateRoutes } from '../../../src/server/http/node-routes.js';
import type { AgentStatus } from '../../../src/server/monitoring/status.js';
import { freePorts, LOOPBACK } from '../../support/cluster-ports.js';

describe('server: status over HTTP', () => {
  let server: HttpServer | undefined;
  afterEach(() => server?.close());

  async function serving(status: () => AgentStatus): Promise<string> {
    const [port = 0] = await freePorts(1);
    server = await serveHttp({ address: LOOPBACK, port: String(port) }, stateRoutes(status));
    return `http://${LOOPBACK}:${port}`;
  }

  it('ignores the query string, and supports HEAD', async () => {
    const origin = await serving(() => expect.fail('the status must not be requested'));
    const answer = await fetch(`${origin}/healthz?from=here`);
    expect([answer.status, await answer.json()]).to.eql([200, { alive: true }]);
    const head = await fetch(`${origin}/healthz`, { method: 'HEAD' });
    expect([head.status, await head.text()]).to.eql([200, '']);
  });

  it("accepts HAProxy's default method for a health check, but for no other route", async () => {
    const origin = await serving(() => expect.fail('the status must not be requested'));
    const check = (path: string) => fetch(`${origin}${path}`, { method: 'OPTIONS' });
    expect([(await check('/healthz')).status, (await check('/status')).status]).to.eql([200, 405]);
  });

  it('returns 200 for /primary only on a ready node that runs the program or, without one, leads', async () => {
    let status = {};
    const origin = await serving(
      () => ({ ready: true, address: 'a:1', role: 'leader', ...status }) as AgentStatus,
    );
    const cases = [
      [{}, 200],
      [{ role: 'follower' }, 503],
      [{ ready: false }, 503],
      [{ role: 'follower', kept: { runs_on: 'a:1' } }, 200],
      [{ kept: { runs_on: 'b:1' } }, 503],
      [{ kept: { runs_on: null } }, 503],
      [{ ready: false, kept: { runs_on: 'a:1' } }, 503],
    ] as const;
    for (const [given, code] of cases) {
      status = given;
      const response = await fetch(`${origin}/primary`);
      expect([response.status, await response.json()]).to.eql([code, { primary: code === 200 }]);
    }
  });

  it('does not replace the global Request, Response, Headers or fetch', async () => {
    const names = ['Request', 'Response', 'Headers', 'fetch'] as const;
    const before = names.map((name) => globalThis[name]);
    const origin = await serving(() => expect.fail('the status must not be requested'));
    expect(await fetch(`${origin}/healthz`)).to.be.instanceOf(Response);
    expect(names.map((name) => globalThis[name])).to.have.ordered.members(before);
  });

  it('lists the available paths in a 404, and the allowed methods in a 405', async () => {
    const origin = await serving(() => expect.fail('the status must not be requested'));
    for (const path of ['/', '/healthz/']) {
      const answer = await fetch(`${origin}${path}`);
      expect(answer.status, path).to.equal(404);
      expect(await answer.json()).to.eql({
        error: `${path} not found; the available paths are /healthz, /readyz, /primary and /status`,
      });
    }
    const answer = await fetch(`${origin}/status`, { method: 'POST' });
    expect([answer.status, answer.headers.get('allow')]).to.eql([405, 'GET, HEAD']);
    expect(await answer.json()).to.eql({ error: 'method POST is not allowed for /status; use GET, HEAD' });
  });

  it('responds to pending requests when it closes', async () => {
    const [port = 0] = await freePorts(1);
    const [came, closed] = [new EventEmitter(), new EventEmitter()];
    const answer = async (): Promise<Answer> => {
      came.emit('request');
      await once(closed, 'close');
      return json(503, { error: 'stopping' });
    };
    const requests = { paths: [], serves: () => true, answer, close: () => closed.emit('close') };
    server = await serveHttp({ address: LOOPBACK, port: String(port) }, {}, { requests });
    const waiting = fetch(`http://${LOOPBACK}:${port}/slow`);
    await once(came, 'request');
    await server.close();
    expect((await waiting).status).to.equal(503);
  });

  it('sends Cache-Control: no-store', async () => {
    const origin = await serving(() => expect.fail('the status must not be requested'));
    for (const path of ['/healthz', '/status', '/none']) {
      expect((await fetch(`${origin}${path}`)).headers.get('cache-control'), path).to.equal('no-store');
    }
  });

  it('without a key, rejects cross-origin requests and unknown host names on operator routes', async () => {
    const [port = 0] = await freePorts(1);
    const secret = { methods: ['GET'], open_to: 'operate' as const, answer: () => json(200, { secret: 1 }) };
    const names = ['KV.example.com'];
    server = await serveHttp(
      { address: LOOPBACK, port: String(port) },
      { '/secret': secret },
      { names: () => names },
    );
    const codeFor = (headers: Record<string, string>): Promise<number | undefined> =>
      new Promise((resolve, reject) => {
        const request = get({ host: LOOPBACK, port, path: '/secret', headers }, (answer) => {
          answer.resume();
          resolve(answer.statusCode);
        });
        request.on('error', reject);
      });
    expect(await codeFor({})).to.equal(200);
    expect(await codeFor({ host: `localhost:${port}` })).to.equal(200);
    expect(await codeFor({ host: 'kv.example.com.' })).to.equal(200);
    expect(await codeFor({ host: `node.example.com:${port}` })).to.equal(403);
    expect(await codeFor({ origin: 'https://example.com' })).to.equal(403);
  });

  it('aborts a streamed response that the client does not read', async () => {
    const [port = 0] = await freePorts(1);
    let end = (): void => undefined;
    const ended = new Promise<void>((resolve) => (end = resolve));
    function* much(): Generator<string, void> {
      try {
        for (;;) yield 'x'.repeat(65_536);
      } finally {
        end();
      }
    }
    const answer = { code: 200, type: 'text/plain', send_timeout_ms: 50 };
    const route: Route = { methods: ['GET'], open_to: 'read', answer: () => ({ ...answer, body: much() }) };
    server = await serveHttp({ address: LOOPBACK, port: String(port) }, { '/much': route });
    // The client registers a response handler but never reads the body.
    const request = get({ host: LOOPBACK, port, path: '/much' }, () => undefined);
    request.on('error', () => undefined);
    await ended;
    request.destroy();
  });

  it('responds with 500 and keeps serving if the status cannot be generated', async () => {
    const origin = await serving(() => {
      throw new Error('no');
    });
    const answer = await fetch(`${origin}/status`);
    expect([answer.status, await answer.json()]).to.eql([500, { error: 'cannot generate the response: no' }]);
    expect((await fetch(`${origin}/healthz`)).status).to.equal(200);
  });
});
