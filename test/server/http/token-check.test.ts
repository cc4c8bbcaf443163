import { expect } from 'chai';
import { once } from 'node:events';
import { request as requestPlain } from 'node:http';
import { request as requestTls } from 'node:https';
import { connect } from 'node:net';
import { authorityCertificate } from '../../../src/keys/certificate.js';
import { serveHttp, type HttpServer } from '../../../src/server/http/server.js';
import { stateRoutes } from '../../../src/server/http/node-routes.js';
import type { AgentStatus } from '../../../src/server/monitoring/status.js';
import { fakeRemoteAddress, testGuard, tokenFor, type TestGuard } from '../../net/guarded-port.js';
import { freePorts, LOOPBACK } from '../../support/cluster-ports.js';
import type { Condition } from '../../../src/cluster/conditions/condition.js';

interface HttpResult {
  readonly code: number | undefined;
  readonly body: unknown;
}

describe('server: status over HTTP, with a key', () => {
  let server: HttpServer | undefined;
  let port = 0;
  let guard: TestGuard;
  const reason = 'no leader is known';
  const NO_LEADER: Condition = { code: 'no-leader', text: reason };
  let condition = NO_LEADER;
  const status = { ready: false, reason, leader: 'secret' } as unknown as AgentStatus;

  beforeEach(async () => {
    [port = 0] = await freePorts(1);
    guard = testGuard();
    server = await serveHttp(
      { address: LOOPBACK, port: String(port) },
      stateRoutes(
        () => status,
        () => condition,
      ),
      { guard },
    );
  });
  afterEach(() => server?.close());

  function get(path: string, how: 'plain' | 'tls', token?: string): Promise<HttpResult> {
    const options = {
      host: LOOPBACK,
      port,
      path,
      agent: false,
      headers: token === undefined ? {} : { authorization: `Bearer ${token}` },
    };
    return new Promise((resolve, reject) => {
      const request =
        how === 'plain'
          ? requestPlain(options)
          : requestTls({ ...options, ca: authorityCertificate(guard.keyring.keys[0]), servername: 'paxosd' });
      request.on('error', reject);
      request.on('response', (response) => {
        let text = '';
        response.on('data', (chunk: Buffer) => (text += chunk.toString()));
        response.on('end', () => resolve({ code: response.statusCode, body: JSON.parse(text) as unknown }));
      });
      request.end();
    });
  }

  for (const how of ['plain', 'tls'] as const) {
    it(`serves health checks without a token, and other routes only with one (${how})`, async () => {
      expect(await get('/healthz', how)).to.eql({ code: 200, body: { alive: true } });
      expect(await get('/readyz', how)).to.eql({ code: 503, body: { ready: false, reason } });
      for (const path of ['/status', '/']) {
        const { code, body } = await get(path, how);
        expect(code).to.equal(401);
        expect(body)
          .to.have.property('error')
          .that.matches(/token is required.*Authorization: Bearer/);
      }
      expect(await get('/status', how, tokenFor(guard, 'read'))).to.eql({ code: 200, body: status });
      expect(await get('/', how, tokenFor(guard, 'read'))).to.have.property('code', 404);
    });
  }

  it('omits addresses from /readyz without a token', async () => {
    condition = { code: 'leader-not-ready', text: 'the leader is not ready: 10.0.0.1 is secret' };
    const { body } = await get('/readyz', 'tls');
    expect(body).to.have.all.keys('ready', 'reason');
    expect(JSON.stringify(body)).to.include('a token').and.not.include('secret');
    condition = NO_LEADER;
  });

  it('rejects a modified or expired token', async () => {
    const token = tokenFor(guard, 'read', 'watcher', guard.time_ms / 1000 + 1);
    expect(await get('/status', 'tls', token)).to.have.property('code', 200);
    expect(await get('/status', 'tls', `${token}A`)).to.have.property('code', 401);
    guard.time_ms += 1_000;
    const { code, body } = await get('/status', 'tls', token);
    expect([code, body]).to.eql([401, { error: 'the token of "watcher" expired on 2027-01-01' }]);
  });

  it('serves only health checks to other machines in plain text', async () => {
    const restore = fakeRemoteAddress();
    try {
      expect(await get('/healthz', 'plain')).to.have.property('code', 200);
      const error = 'this node requires TLS for connections from other machines';
      expect(await get('/status', 'plain', tokenFor(guard, 'read'))).to.eql({ code: 403, body: { error } });
      expect(await get('/status', 'tls', tokenFor(guard, 'read'))).to.have.property('code', 200);
    } finally {
      restore();
    }
  });

  it('closes agent connections, and closes idle connections on shutdown', async () => {
    const agent = connect(port, LOOPBACK, () => agent.write(Buffer.from([1])));
    await once(agent, 'close');
    const idle = connect(port, LOOPBACK);
    await once(idle, 'connect');
    expect(await get('/healthz', 'tls')).to.have.property('code', 200);
    const closed = once(idle, 'close');
    await server?.close();
    await closed;
  });
});
