import { once } from 'node:events';
import { Agent, createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { mock } from 'node:test';
import { text } from 'node:stream/consumers';
import { expect } from 'chai';
import { addressesOf, outcomeOf, post, retryAfter_ms, type Posting } from '../../../src/app/calls/post.js';
import type { CallEnd } from '../../../src/app/calls/target.js';
import { runUrl } from '../../../src/app/calls/url-run.js';
import { VERSION } from '../../../src/common/version.js';
import { freePorts } from '../../support/cluster-ports.js';

type Handler = (response: ServerResponse, request: IncomingMessage) => void;

const LOOPBACK = '127.0.0.1';

/** Longer than a loopback response takes on a busy machine. */
const LONG_TIMEOUT_MS = 20_000;

/** A resolver that always fails, so that no test performs a DNS lookup. */
const failingResolver = (name: string): Promise<never> =>
  Promise.reject(new Error(`unexpected lookup of ${name}`));

const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error));

describe('a call that posts to a URL', () => {
  let server: Server;
  let handler: Handler;
  let seen: { readonly request: IncomingMessage; readonly body: string }[];

  before(async () => {
    server = createServer((request, response) => {
      response.on('error', () => undefined);
      void text(request).then((body) => {
        seen.push({ request, body });
        handler(response, request);
      });
    }).listen(0, LOOPBACK);
    await once(server, 'listening');
  });

  beforeEach(() => {
    seen = [];
    handler = (response) => response.end('ch_1');
  });

  after(() => {
    server.closeAllConnections();
    server.close();
  });

  function posting(host = LOOPBACK, more: Partial<Posting> = {}): Posting {
    const { port } = server.address() as AddressInfo;
    return {
      url: new URL(`http://${host}:${port}/charges?shop=1`),
      value: Buffer.from('17 €'),
      headers: {},
      key: '5.2.3af4868b88fae430',
      inside: false,
      timeout_ms: LONG_TIMEOUT_MS,
      resolve: failingResolver,
      ...more,
    };
  }

  it('sends the value with its key and the configured headers, and returns the response', async () => {
    const headers = { 'content-type': ['application/json'], authorization: ['Bearer secret'] };
    const posted = await post(posting(LOOPBACK, { headers }));
    expect(posted).to.eql({ outcome: 'done', status: '200 OK', answer: 'ch_1' });
    const [{ request, body } = expect.fail('no request was received')] = seen;
    expect([request.method, request.url, body]).to.eql(['POST', '/charges?shop=1', '17 €']);
    expect(request.headers).to.include({
      'idempotency-key': '5.2.3af4868b88fae430',
      'content-type': 'application/json',
      authorization: 'Bearer secret',
      'content-length': '6',
      'user-agent': `paxosd/${VERSION}`,
    });
  });

  it('derives the outcome from the HTTP status', () => {
    const by = {
      done: [200, 201, 204, 299, 303],
      unknown: [302],
      again: [408, 409, 425, 429, 500, 502, 503, 504, 599],
    };
    const refused = [300, 301, 307, 308, 400, 401, 403, 404, 410, 422, 451, 499, 501, 505];
    for (const [outcome, statuses] of Object.entries({ ...by, refused })) {
      for (const status of statuses) expect(outcomeOf(status), String(status)).to.equal(outcome);
    }
  });

  it('reads Retry-After as seconds or as a date', async () => {
    handler = (response) => response.writeHead(429, { 'retry-after': '7' }).end();
    expect(await post(posting())).to.include({ outcome: 'again', retry_after_ms: 7000 });
    const date = 'Sun, 06 Nov 1994 08:49:37 GMT';
    const formats = [
      'Sun, 06 Nov 1994 08:50:37 GMT',
      'Sunday, 06-Nov-94 08:50:37 GMT',
      'Sun Nov  6 08:50:37 1994',
    ];
    for (const text of formats) expect(retryAfter_ms({ 'retry-after': text, date }), text).to.equal(60_000);
    for (const text of ['', '-1', '1.5', 'soon', date]) {
      expect(retryAfter_ms({ 'retry-after': text, date }), text).to.equal(undefined);
    }
  });

  it('allows each address of a name several seconds to accept the connection', async () => {
    const spy = mock.method(
      Agent.prototype as Agent & { createConnection(options: object): unknown },
      'createConnection',
    );
    await post(posting()).finally(() => spy.mock.restore());
    expect(spy.mock.calls[0]?.arguments[0]).to.include({ autoSelectFamilyAttemptTimeout: 3000 });
  });

  it('counts as started only after a connection was established, and can be cancelled', async () => {
    const attempt = (
      host: string,
      onStarted?: (end: () => void) => void,
      headers?: string,
    ): Promise<CallEnd> =>
      new Promise((onOver) => {
        const run = runUrl(
          { url: new URL(`http://${host}/`), inside: false, headers },
          { key: 'k', value: '17', onOver },
        );
        onStarted?.(() => run.end());
      });
    const { host } = posting().url;
    handler = (response) => response.writeHead(303, { location: '/notes' }).end('stored\n');
    expect(await attempt(host)).to.eql({
      outcome: 'done',
      answer: 'stored',
      reason: '303 See Other',
      has_started: true,
    });
    const cancelled = await attempt(host, (end) => (handler = end));
    expect(cancelled).to.include({
      outcome: 'again',
      reason: 'the request was cancelled',
      has_started: true,
    });
    expect(await attempt(host, undefined, '/no/such/headers')).to.include({
      outcome: 'again',
      has_started: false,
    });
    const [port] = await freePorts(1);
    const refused = await attempt(`${LOOPBACK}:${port}`);
    expect(refused).to.include({ outcome: 'again', has_started: false });
    expect(refused.reason).to.include('ECONNREFUSED');
  });

  it('does not follow redirects', async () => {
    handler = (response) => response.writeHead(307, { location: '/elsewhere' }).end();
    expect(await post(posting())).to.include({ outcome: 'refused', status: '307 Temporary Redirect' });
    expect(seen).to.have.length(1);
  });

  it('fails on a timeout or an incomplete response', async () => {
    const failure = (more?: Partial<Posting>): Promise<string> =>
      post(posting(LOOPBACK, more)).then(({ outcome }) => expect.fail(outcome), messageOf);
    handler = () => undefined;
    expect(await failure({ timeout_ms: 100 })).to.equal('no response within 0.1 s');
    handler = (response) => response.writeHead(200).write('half', () => response.destroy());
    expect(await failure()).to.match(/aborted|hang up|ECONNRESET/);
    handler = (response) => response.destroy();
    expect(await failure()).to.match(/hang up|ECONNRESET/);
  });

  it('omits a response body that is invalid UTF-8 or unbounded', async () => {
    handler = (response) => response.end(Buffer.from([0xff, 0xfe]));
    expect(await post(posting())).to.eql({ outcome: 'done', status: '200 OK', answer: undefined });
    handler = (response) => {
      const more = (error?: Error | null): void => {
        if (!error && !response.destroyed) response.write(Buffer.alloc(65_536, 'x'), more);
      };
      more();
    };
    expect(await post(posting())).to.eql({ outcome: 'done', status: '200 OK', answer: undefined });
  });

  it('resolves the name once per call, and connects to an internal address only with --inside', async () => {
    const lookups: string[] = [];
    const resolve = (name: string): Promise<{ address: string; family: number }[]> => {
      lookups.push(name);
      return Promise.resolve([{ address: LOOPBACK, family: 4 }]);
    };
    const refusal = await post(posting('pay.example', { resolve })).catch(messageOf);
    expect(refusal).to.equal(
      'pay.example resolves to 127.0.0.1, a loopback address, and was not called; add --inside to allow internal addresses',
    );
    expect(seen).to.eql([]);
    expect(await post(posting('pay.example', { resolve, inside: true }))).to.include({ outcome: 'done' });
    expect(lookups).to.eql(['pay.example', 'pay.example']);
    expect(seen[0]?.request.headers.host).to.match(/^pay\.example:/);
  });

  it('allows localhost or a literal address in the URL without a lookup', async () => {
    for (const host of [LOOPBACK, 'localhost', '2130706433']) {
      expect(await post(posting(host)), host).to.include({ outcome: 'done' });
    }
  });
});

describe("resolving a target's name", () => {
  const found =
    (...addresses: string[]) =>
    () =>
      Promise.resolve(addresses.map((address) => ({ address, family: address.includes(':') ? 6 : 4 })));

  it('returns all addresses if they are public, and fails if any is internal', async () => {
    const all = await addressesOf('pay.example', false, found('1.2.3.4', '2a00::1'));
    expect(all.map(({ address }) => address)).to.eql(['1.2.3.4', '2a00::1']);
    for (const bad of ['10.0.0.1', '169.254.169.254', '::ffff:127.0.0.1', 'fe80::1']) {
      const refusal = await addressesOf('pay.example', false, found('1.2.3.4', bad)).catch(String);
      expect(refusal).to.include(`pay.example resolves to ${bad}`);
    }
    expect(await addressesOf('pay.example', false, found()).catch(String)).to.include('has no address');
  });
});
