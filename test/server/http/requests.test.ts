import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { request as requestPlain, type IncomingHttpHeaders } from 'node:http';
import { connect } from 'node:net';
import { Ajv2020 } from 'ajv/dist/2020.js';
import { expect } from 'chai';
import {
  DefiniteError,
  ExecutedError,
  UnknownOutcomeError,
  type Answer,
} from '../../../clients/typescript/index.js';
import { Bodies, MAX_BODY_BYTES } from '../../../src/server/http/requests/body.js';
import { afterTimeout } from '../../../src/common/platform.js';
import { MAX_PIPELINED } from '../../../src/server/http/pipelining.js';
import { OpenStreams } from '../../../src/server/http/requests/open-streams.js';
import { RequestHandler } from '../../../src/server/http/requests/handler.js';
import { MAX_KEY_LENGTH, type Key } from '../../../src/server/http/requests/idempotency-key.js';
import type { RequestForwarder } from '../../../src/server/http/requests/request-forwarder.js';
import { newAgent } from '../../../src/core/agent.js';
import { DEFAULT_TIMES } from '../../../src/core/state/state.js';
import { agentIndex } from '../../../src/core/types/ids.js';
import { FlightRecorder, RECORD_BYTES } from '../../../src/server/recorder/flight-recorder.js';
import type { Recorder } from '../../../src/server/recorder/recorder.js';
import { PAGE_ROUTES, stateRoutes, viewRoutes } from '../../../src/server/http/node-routes.js';
import { serveHttp, type HttpServer } from '../../../src/server/http/server.js';
import type { AgentStatus } from '../../../src/server/monitoring/status.js';
import { fakeRemoteAddress, testGuard, tokenFor, type TestGuard } from '../../net/guarded-port.js';
import { eventually } from '../../support/process.js';
import { freePorts, LOOPBACK } from '../../support/cluster-ports.js';

interface Described {
  readonly content: Readonly<Record<string, { schema: object; example?: unknown; examples?: object }>>;
  readonly headers?: Readonly<Record<string, unknown>>;
}
type Operation = { readonly responses: Readonly<Record<string, Described | { $ref: string }>> };

const text = readFileSync('docs/openapi.json', 'utf8');
const openapi = JSON.parse(text) as {
  paths: Record<string, Record<string, Operation>>;
  components: { responses: Record<string, Described>; schemas: Record<string, { examples?: unknown[] }> };
};
const ajv = new Ajv2020({ strict: false });
ajv.addSchema(openapi, 'openapi');

/** The key-value application's response for a missing key. */
const NO_KEY = '{"ok":false,"error":"not found"}';

const METHODS = ['get', 'put', 'post'];

/** Every documented combination of method, path and status. */
const described = Object.entries(openapi.paths).flatMap(([path, methods]) =>
  METHODS.filter((method) => methods[method] !== undefined).flatMap((method) =>
    Object.keys(methods[method]?.responses ?? {}).map((status) => `${method} ${path} ${status}`),
  ),
);
const seen = new Set<string>();

function describedAs(method: string, path: string, status: number): Described | undefined {
  const found = openapi.paths[path]?.[method]?.responses[status];
  if (found === undefined || !('$ref' in found)) return found;
  return openapi.components.responses[found.$ref.split('/').at(-1) ?? ''];
}

/** Validates a value against a schema whose references point into openapi.json. Returns the errors. */
function fits(schema: object, value: unknown): string {
  const rebased = JSON.parse(JSON.stringify(schema).replaceAll('"#/', '"openapi#/')) as object;
  const check = ajv.compile(rebased);
  return check(value) ? '' : ajv.errorsText(check.errors);
}

interface HttpResult {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
  readonly json: Readonly<Record<string, unknown>>;
}

interface Sent {
  readonly body?: string | Buffer;
  readonly headers?: Readonly<Record<string, string>>;
}

describe('server: requests over HTTP', () => {
  let server: HttpServer | undefined;
  let port = 0;
  let guard: TestGuard | undefined;
  let recorder: Recorder | undefined;
  let submitted: unknown[] = [];
  /** Produces the cluster's next response. */
  let reply: (value: string) => Answer = (value) => ({ value: `<${value}>`, entry: 5, id: 9, no: 1 });
  const status = {
    ready: true,
    role: 'leader',
    reason: null,
    leader: 'x',
    entries: {},
  } as unknown as AgentStatus;

  const answer = (label: unknown, value: string): Promise<Answer> => {
    if (label !== undefined) submitted.push(label);
    return new Promise((resolve) => resolve(reply(value)));
  };
  const forwarder: RequestForwarder = {
    request: (value) => answer(value, value),
    requestOnce: ({ id, no }: Key, value) => answer([id, no, value], value),
    read: (value, right) => answer({ [right]: value }, value),
    async *watch(value, right, signal, since) {
      submitted.push([{ [right]: value }, since]);
      if (since > 100) throw new DefiniteError('not-known-chosen', 'why', { id: 0, no: 0, value });
      try {
        for (const entry of [since + 1, since + 2]) yield { value: reply(`${value}${entry}`).value, entry };
        await new Promise((resolve) => signal.addEventListener('abort', resolve));
      } finally {
        submitted.push('gone');
      }
    },
    newSession: () => answer(undefined, '').then(({ id }) => id),
    close: () => undefined,
  };

  interface Setting {
    readonly guard?: TestGuard;
    readonly closed?: true;
    readonly bodies?: Bodies;
    readonly fails?: true;
    readonly record_bytes?: number;
  }

  async function serving(setting: Setting = {}): Promise<void> {
    await server?.close();
    [port = 0] = await freePorts(1);
    guard = setting.guard;
    const fail = (): never => {
      throw new Error('a fault');
    };
    const getStatus = (): AgentStatus => (setting.fails === true ? fail() : status);
    const views = {
      cluster: () => Promise.resolve().then(() => JSON.stringify(getStatus())),
      metrics: () =>
        Promise.resolve().then(
          () => (getStatus(), { type: 'text/plain; version=0.0.4', body: 'paxosd_ready 1\n' }),
        ),
    };
    const { record_bytes = RECORD_BYTES } = setting;
    const box = new FlightRecorder({ data_dir: '', record_bytes, log: () => undefined });
    const agents = [{ address: LOOPBACK, port: '7001' }];
    const state = newAgent({ ...DEFAULT_TIMES, self: agentIndex(0), agents, has_app: false });
    recorder = box.attach(state, () => 0);
    recorder?.step({ type: 'start' });
    const routes = {
      ...PAGE_ROUTES,
      ...stateRoutes(getStatus, guard && (() => undefined)),
      ...viewRoutes(views),
      ...box.routes,
    };
    const names = (): string[] => (setting.fails === true ? fail() : ['db-1.example']);
    const requests = new RequestHandler({
      forwarder: setting.closed === true ? undefined : forwarder,
      streams: new OpenStreams({ max_streams: 100, isConnected: () => true, after: afterTimeout }),
      names,
      ...(setting.bodies && { bodies: setting.bodies }),
    });
    server = await serveHttp({ address: LOOPBACK, port: String(port) }, routes, { guard, requests, names });
  }

  /** Sends a request and validates the response against openapi.json. */
  async function send(method: string, path: string, { body, headers = {} }: Sent = {}): Promise<HttpResult> {
    const got = await new Promise<HttpResult>((resolve, reject) => {
      const request = requestPlain({ host: LOOPBACK, port, path, method, agent: false, headers });
      request.on('error', reject);
      request.on('response', (response) => {
        let all = '';
        response.on('data', (chunk: Buffer) => (all += chunk.toString()));
        response.on('end', () => {
          const is_json = response.headers['content-type'] === 'application/json';
          const json = is_json ? (JSON.parse(all) as HttpResult['json']) : {};
          resolve({ status: response.statusCode ?? 0, headers: response.headers, body: all, json });
          request.destroy();
        });
      });
      if (headers['content-length'] === undefined || body !== undefined) request.end(body);
      else request.flushHeaders();
    });
    const template = path
      .replace(/\?.*/, '')
      .replace(/^\/kv\/.+/, '/kv/{key}')
      .replace(/^\/reads\/.+/, '/reads/{value}');
    const known = describedAs(method.toLowerCase(), template, got.status);
    const label = `${method} ${path} ${got.status} ${got.body.slice(0, 200)}`;
    if (got.status !== 405 && got.status !== 404) {
      expect(known, `${label} is documented`).to.not.equal(undefined);
    }
    if (known === undefined) return got;
    seen.add(`${method.toLowerCase()} ${template} ${got.status}`);
    const [type = ''] = (got.headers['content-type'] ?? '').split(';');
    expect(known.content, label).to.have.property(type);
    if (type === 'application/json') {
      expect(fits(known.content[type]?.schema ?? {}, got.json), label).to.equal('');
    }
    const own = Object.keys(got.headers).filter((name) => /^(paxosd-|idempotency|retry|www)/.test(name));
    expect(Object.keys(known.headers ?? {}), label).to.include.members(own);
    return got;
  }

  const initial = reply;
  beforeEach(async () => {
    submitted = [];
    reply = initial;
    await serving();
  });
  after(() => server?.close());

  const key = { 'idempotency-key': '9:1' };
  const WRITES = [
    ['POST', '/requests'],
    ['PUT', '/kv/a'],
  ] as const;
  const READS = [
    ['POST', '/reads'],
    ['GET', '/reads/a'],
    ['GET', '/kv/a'],
  ] as const;
  const ALL = [...WRITES, ...READS, ['POST', '/sessions']] as const;
  const bodyFor = (method: string): Sent => (method === 'GET' ? {} : { body: 'v' });

  it('submits the body unchanged, and responds as JSON or as text', async () => {
    const value = ' a=b&c%20\n"ü" 😀\u0000';
    const json = await send('POST', '/requests', { body: value });
    expect([json.status, json.json]).to.eql([200, { value: `<${value}>`, entry: 5 }]);
    const text = await send('POST', '/requests', { body: value, headers: { accept: 'text/plain', ...key } });
    expect(text.body).to.equal(`<${value}>`);
    expect(text.headers).to.include({ 'paxosd-entry': '5', 'idempotency-key': '9:1' });
    expect(submitted).to.eql([value, [9, 1, value]]);
  });

  it('hashes any other idempotency key, and repeats it in the response', async () => {
    const uuid = '654f1ebf-a9e5-4634-b8d4-0af6a433f10d';
    const post = (given: string): Promise<HttpResult> =>
      send('POST', '/requests', { body: 'v', headers: { 'idempotency-key': given } });
    for (const given of [uuid, `"${uuid}"`]) {
      const { json, headers } = await post(given);
      expect([json['idempotency_key'], headers['idempotency-key']]).to.eql([uuid, uuid]);
    }
    // A later release must derive the same numbers.
    expect(submitted).to.eql([0, 1].map(() => [112_090_534_510_592, 143_198_972_643_233, 'v']));
    for (const given of ['9', '0:1', '9:0', '9:99999999999999999', '9:1:2', 'k'.repeat(MAX_KEY_LENGTH)]) {
      expect((await post(given)).json['idempotency_key']).to.equal(given);
    }
    reply = (value) => {
      throw new UnknownOutcomeError('timeout', 'why', { id: 65_536, no: 1, value });
    };
    const { status: code, json } = await post(uuid);
    expect([code, json['idempotency_key']]).to.eql([504, uuid]);
  });

  it('serves reads, sessions and the key-value routes', async () => {
    expect((await send('POST', '/reads', { body: 'v' })).json).to.eql({ value: '<v>', entry: 5 });
    expect((await send('GET', '/reads/a%20b/c')).json).to.eql({ value: '<a b/c>', entry: 5 });
    expect((await send('POST', '/sessions')).json).to.eql({ value: '9', idempotency_key: '9:1' });
    expect((await send('GET', '/kv/a')).json).to.include({
      code: 'other-application',
      certainty: 'definite',
    });
    expect((await send('PUT', '/kv/a', { body: 'v' })).json).to.include({ certainty: 'executed' });
    reply = () => ({ ...initial(''), value: '{"ok":true,"value":"v"}' });
    submitted = [];
    expect((await send('PUT', '/kv/a%2Fb/%C3%BC', { body: 'v"' })).json).to.include({ value: 'v' });
    expect((await send('GET', '/kv/a/b')).json).to.eql({ value: 'v', entry: 5 });
    expect(submitted).to.eql([
      '{"op":"put","key":"a/b/ü","value":"v\\""}',
      { write: '{"op":"get","key":"a/b"}' },
    ]);
    reply = () => ({ ...initial(''), value: NO_KEY });
    const missing = await send('GET', '/kv/a');
    expect([missing.status, missing.json['code']]).to.eql([404, 'no-such-key']);
  });

  it('refuses a query or a precondition, instead of ignoring it', async () => {
    const refusal = { code: 'unsupported', certainty: 'definite' };
    for (const [method, path] of ALL) {
      expect((await send(method, `${path}?cas=0`, bodyFor(method))).json).to.include(refusal);
      const headers = { 'if-match': '"1"' };
      expect((await send(method, path, { ...bodyFor(method), headers })).json).to.include(refusal);
    }
    const headers = { 'if-none-match': '*' };
    for (const [method, path] of WRITES) {
      expect((await send(method, path, { body: 'v', headers })).json).to.include(refusal);
    }
    expect(submitted).to.eql([]);
    expect((await send('GET', '/reads/a', { headers })).status, "a cache's revalidation").to.equal(200);
  });

  const rawPost = (value: string): string =>
    `POST /requests HTTP/1.1\r\nhost: localhost\r\ncontent-length: ${value.length}\r\n\r\n${value}`;

  it('serves pipelined requests in their order', async () => {
    const last = 'GET /reads/c HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n';
    const socket = connect(port, LOOPBACK).resume();
    socket.write(rawPost('a') + rawPost('b') + last);
    await once(socket, 'close');
    expect(submitted).to.eql(['a', 'b', { write: 'c' }]);
  });

  it('disconnects a client that pipelines too many requests', async () => {
    const socket = connect(port, LOOPBACK).resume();
    socket.on('error', () => undefined).write(rawPost('a').repeat(MAX_PIPELINED + 2));
    await new Promise((resolve) => socket.once('close', resolve));
    expect(submitted).to.eql([]);
  });

  it('drops a write whose client has gone while the node was paused', async () => {
    // This process does not run until the client has exited.
    const client = `require('node:net').connect(${port}, '${LOOPBACK}').end(process.argv[1], process.exit)`;
    execFileSync(process.execPath, ['-e', client, rawPost('abandoned')]);
    await send('POST', '/requests', { body: 'later' });
    await send('POST', '/requests', { body: 'last' });
    expect(submitted).to.eql(['later', 'last']);
  });

  it('serves the status only under a name of the node', async () => {
    for (const path of ['/status', '/cluster', '/metrics']) {
      expect((await send('GET', path, { headers: { host: 'page.example:8001' } })).status).to.equal(403);
      expect((await send('GET', path, { headers: { host: 'db-1.example:8001' } })).status).to.equal(200);
    }
    expect((await send('GET', '/readyz', { headers: { host: 'page.example' } })).status).to.equal(200);
  });

  /** Reads an event stream until it contains `until`. */
  async function readEvents(
    path: string,
    until: string,
    headers: Record<string, string> = {},
  ): Promise<string> {
    const leaving = new AbortController();
    const accept = 'text/event-stream';
    const url = `http://${LOOPBACK}:${port}${path}`;
    const answer = await fetch(url, { headers: { accept, ...headers }, signal: leaving.signal });
    expect([answer.status, answer.headers.get('content-type')]).to.eql([200, accept]);
    let received = '';
    for await (const part of answer.body!) {
      received += Buffer.from(part).toString();
      if (received.includes(until)) break;
    }
    leaving.abort();
    return received;
  }

  it('streams each new result as an event, and resumes from Last-Event-ID', async () => {
    expect(await readEvents('/reads/a%20b', '"entry":2')).to.equal(
      'id: 1\ndata: {"value":"<a b1>","entry":1}\n\nid: 2\ndata: {"value":"<a b2>","entry":2}\n\n',
    );
    const again = await readEvents('/reads/a', '"entry":9', { 'last-event-id': '7' });
    expect(again, 'the headers are sent immediately').to.match(/^:\n\nid: 8\n/);
    expect(await readEvents('/reads/r', '"entry":1}', { 'last-event-id': '101' }), 'restored').to.include(
      'id: 1\n',
    );
    reply = (value) => ({
      ...initial(''),
      value: value.endsWith('1') ? NO_KEY : '{"ok":true,"value":"v\\n"}',
    });
    expect(await readEvents('/kv/a', '"entry":2'))
      .to.include('{"value":null,"entry":1}')
      .and.include('{"value":"v\\n"');
    expect(submitted.filter((one) => one !== 'gone')).to.eql([
      [{ write: 'a b' }, 0],
      [{ write: 'a' }, 7],
      [{ write: 'r' }, 101],
      [{ write: 'r' }, 0],
      [{ write: '{"op":"get","key":"a"}' }, 0],
    ]);
  });

  it('responds with an error status if a watch cannot be started', async () => {
    const headers = { accept: 'text/event-stream' };
    expect((await send('GET', '/kv/a', { headers })).status).to.equal(501);
    expect(
      (await send('GET', '/reads/a', { headers: { ...headers, 'last-event-id': 'x' } })).status,
    ).to.equal(400);
    reply = (value) => {
      throw new DefiniteError('no-leader', 'why', { id: 0, no: 0, value });
    };
    expect((await send('GET', '/reads/a', { headers })).status).to.equal(503);
    const resumed = await send('GET', '/reads/a', { headers: { ...headers, 'last-event-id': '0' } });
    expect(resumed.status, 'a client that reconnects after an event of the empty log').to.equal(200);
    const foreign = { ...headers, origin: 'http://evil.example' };
    expect((await send('GET', '/reads/a', { headers: foreign })).status).to.equal(403);
  });

  it('uses a retryable status only if a retry is safe', async () => {
    const failing = (
      make: typeof DefiniteError | typeof UnknownOutcomeError | typeof ExecutedError,
      code: string,
    ) => {
      reply = (value) => {
        throw new make(code, 'why', { id: 9, no: 1, value });
      };
    };
    const statuses = async (headers: Sent['headers'] = {}): Promise<number[]> => {
      const all: number[] = [];
      for (const [method, path] of WRITES) {
        all.push((await send(method, path, { body: 'v', headers })).status);
      }
      return all;
    };
    failing(UnknownOutcomeError, 'timeout');
    expect(await statuses()).to.eql([409, 409]);
    expect(await statuses(key)).to.eql([504, 504]);
    const { json } = await send('POST', '/requests', { body: 'v' });
    expect(json).to.eql({
      error: 'timeout: why',
      code: 'timeout',
      certainty: 'unknown',
      idempotency_key: '9:1',
    });
    failing(DefiniteError, 'no-leader');
    for (const [method, path] of ALL) {
      const refusal = await send(method, path, bodyFor(method));
      expect([refusal.status, refusal.headers['retry-after']], path).to.eql([503, '1']);
    }
    failing(ExecutedError, 'answer-too-large');
    for (const [method, path] of [...WRITES, ...READS]) {
      expect((await send(method, path, bodyFor(method))).status).to.equal(410);
    }
    failing(UnknownOutcomeError, 'session-expired');
    expect(await statuses(key)).to.eql([409, 409]);
  });

  it('rejects an invalid body, idempotency key or path without submitting it', async () => {
    const cases: [number, Sent][] = [
      [400, { body: Buffer.from([0xff]) }],
      [415, { body: 'v', headers: { 'content-type': 'multipart/form-data; boundary=x' } }],
      [415, { body: 'é', headers: { 'content-type': 'text/plain; charset=latin1' } }],
      [415, { body: 'v', headers: { 'content-type': 'text/plain; charset=utf-16' } }],
      [415, { body: 'v', headers: { 'content-encoding': 'gzip' } }],
      [413, { body: 'x'.repeat(MAX_BODY_BYTES + 1), headers: { 'transfer-encoding': 'chunked' } }],
      [413, { headers: { 'content-length': String(MAX_BODY_BYTES + 1), expect: '100-continue' } }],
    ];
    for (const [method, path] of [...WRITES, ['POST', '/reads'] as const]) {
      for (const [expected, sent] of cases) {
        expect((await send(method, path, sent)).status, JSON.stringify(sent).slice(0, 99)).to.equal(expected);
      }
    }
    for (const given of ['', '""', 'é', 'a\tb', 'k'.repeat(MAX_KEY_LENGTH + 1)]) {
      for (const [method, path] of WRITES) {
        const sent = { body: 'v', headers: { 'idempotency-key': given } };
        expect((await send(method, path, sent)).json['error'], given).to.match(/1 to 255 printable/);
      }
    }
    for (const method of ['GET', 'PUT']) {
      expect((await send(method, '/kv/%', bodyFor(method))).status).to.equal(400);
    }
    expect((await send('GET', '/reads/%')).status).to.equal(400);
    expect(submitted).to.eql([]);
    await serving({ bodies: new Bodies(20) });
    for (const [method, path] of [...WRITES, ['POST', '/reads'] as const]) {
      expect((await send(method, path, { headers: { 'content-length': '5' } })).status).to.equal(408);
    }
  });

  it('accepts ASCII text that is labelled as Latin-1', async () => {
    const headers = { 'content-type': 'text/plain; charset=ISO-8859-1' };
    expect((await send('POST', '/requests', { body: 'v', headers })).json['value']).to.equal('<v>');
  });

  it('accepts a value of the maximum size with Expect: 100-continue', async () => {
    const body = 'x'.repeat(MAX_BODY_BYTES);
    const headers = { expect: '100-continue', 'content-length': String(body.length) };
    expect((await send('POST', '/requests', { body, headers })).json['value']).to.equal(`<${body}>`);
  });

  it('responds with 405 and the allowed methods, or with 404 for an unknown path', async () => {
    for (const [method, path, allow] of [
      ['GET', '/requests', 'POST'],
      ['DELETE', '/kv/a', 'GET, HEAD, PUT'],
      ['OPTIONS', '/sessions', 'POST'],
    ] as const) {
      const refusal = await send(method, path);
      expect([refusal.status, refusal.headers.allow, refusal.json['code']]).to.eql([
        405,
        allow,
        'wrong-method',
      ]);
    }
    for (const path of ['/kv', '/kv/', '/requests/1', '/constructor']) {
      expect((await send('GET', path)).status, path).to.equal(404);
    }
  });

  it('rejects cross-origin requests and unknown host names', async () => {
    const own = `${LOOPBACK}:${port}`;
    const cross_origin: Sent['headers'][] = [
      { origin: 'http://evil.example' },
      { origin: 'null' },
      { origin: `http://${LOOPBACK}:1` },
      { 'sec-fetch-site': 'cross-site' },
      { 'sec-fetch-site': 'same-site', origin: `http://${own}` },
      { host: `evil.example:${port}`, origin: `http://evil.example:${port}` },
      { host: `evil.example:${port}` },
      { host: `evil.example:${port}`, authorization: 'Bearer pxt1' },
    ];
    for (const headers of cross_origin) {
      for (const [method, path] of ALL) {
        expect((await send(method, path, { ...bodyFor(method), headers: headers ?? {} })).status).to.equal(
          403,
        );
      }
    }
    expect(submitted).to.eql([]);
    const same_origin: Sent['headers'][] = [
      { origin: `http://${own}`, 'sec-fetch-site': 'same-origin' },
      { 'sec-fetch-site': 'none' },
      ...['localhost', `a.localhost:${port}`, '[::1]:80', 'DB-1.example:8001', 'node-2'].map((host) => ({
        host,
      })),
    ];
    for (const headers of same_origin) {
      expect((await send('POST', '/requests', { body: 'v', headers: headers ?? {} })).status).to.equal(200);
    }
  });

  it('checks the host name of an anonymous request, whatever its Authorization header', async () => {
    await serving({ guard: testGuard({ anonymous: 'write' }) });
    const headers = { host: 'evil.example', authorization: 'Basic eDp5' };
    expect((await send('POST', '/requests', { body: 'v', headers })).status).to.equal(403);
    expect(submitted).to.eql([]);
  });

  for (const expiry of [1, 2]) {
    it(`ends an event stream and releases its watch if its token expires before event ${expiry}`, async () => {
      const keyed = testGuard();
      await serving({ guard: keyed });
      const token = tokenFor(keyed, 'read', 'billing', keyed.time_ms / 1000 + 60);
      reply = (value) => {
        if (value === `a${expiry}`) keyed.time_ms += 61_000;
        return initial(value);
      };
      const headers = { accept: 'text/event-stream', authorization: `Bearer ${token}` };
      const response = await fetch(`http://${LOOPBACK}:${port}/reads/a`, { headers });
      expect((await response.text()).match(/^id: .*/gm) ?? []).to.eql(['id: 1'].slice(0, expiry - 1));
      await eventually('the release of the watch', () => submitted.includes('gone') || undefined);
    });
  }

  it('rejects requests unless the node was started with --http-requests', async () => {
    await serving({ closed: true });
    for (const [method, path] of ALL) {
      const refusal = await send(method, path, bodyFor(method));
      expect([refusal.status, refusal.json['error']]).to.eql([
        403,
        'not-allowed: requests over HTTP are disabled; start the node with --http-requests',
      ]);
    }
  });

  it('requires a token with the right role if the node has a key', async () => {
    const keyed = testGuard();
    await serving({ guard: keyed });
    const as = (role: 'read' | 'write'): Sent['headers'] => ({
      authorization: `Bearer ${tokenFor(keyed, role)}`,
      host: 'any.example',
    });
    const codes = async (
      headers: Sent['headers'] = {},
      ways: readonly (readonly [string, string])[] = ALL,
    ) => {
      const all = new Set<number>();
      for (const [method, path] of ways) {
        all.add((await send(method, path, { ...bodyFor(method), headers })).status);
      }
      return [...all];
    };
    expect(await codes()).to.eql([401]);
    expect(await codes(as('read'), [...WRITES, ['POST', '/sessions']])).to.eql([401]);
    expect(await codes(as('read'), [['POST', '/reads']])).to.eql([200]);
    expect(submitted).to.eql([{ read: 'v' }]);
    expect(
      await codes(as('write'), [
        ['POST', '/requests'],
        ['POST', '/sessions'],
      ]),
    ).to.eql([200]);
    expect(await codes({ ...as('write'), origin: 'http://evil.example' })).to.eql([403]);
    const states = ['/status', '/cluster', '/metrics', '/recording'].map((path) => ['GET', path] as const);
    expect(await codes({}, states)).to.eql([401]);
    const restore = fakeRemoteAddress();
    try {
      expect(await codes(as('write'), [...ALL, ...states])).to.eql([403]);
    } finally {
      restore();
    }
  });

  it('returns exactly the statuses that docs/openapi.json documents', async () => {
    const states = [
      '/',
      '/openapi.json',
      '/healthz',
      '/readyz',
      '/primary',
      '/status',
      '/cluster',
      '/metrics',
    ];
    for (const path of states) expect((await send('GET', path)).status, path).to.equal(200);
    expect((await send('GET', '/openapi.json')).body).to.equal(text);
    expect((await send('GET', '/recording')).status).to.equal(200);
    for (const part of recorder!.text('held')) {
      expect((await send('GET', '/recording')).status, part).to.equal(503);
      break;
    }
    Object.assign(status, { ready: false });
    for (const path of ['/readyz', '/primary']) expect((await send('GET', path)).status).to.equal(503);
    await serving({ record_bytes: 0 });
    expect((await send('GET', '/recording')).status).to.equal(404);
    await serving({ fails: true });
    for (const path of ['/readyz', '/primary', '/status', '/cluster', '/metrics']) {
      expect((await send('GET', path)).status, path).to.equal(500);
    }
    for (const [method, path] of ALL) {
      expect(
        (await send(method, path, { ...bodyFor(method), headers: { host: 'db-1.example' } })).status,
      ).to.equal(500);
    }
    expect([...seen].sort()).to.eql([...described].sort());
  });

  it('has valid examples in docs/openapi.json', () => {
    const paths = Object.values(openapi.paths).flatMap((methods) =>
      METHODS.flatMap((method) => Object.values(methods[method]?.responses ?? {})),
    );
    const all = [...Object.values(openapi.components.responses), ...paths.filter((one) => !('$ref' in one))];
    let examples = 0;
    for (const { content } of all as Described[]) {
      for (const { schema, example, examples: more = {} } of Object.values(content)) {
        for (const one of [example, ...Object.values(more).map(({ value }: { value: unknown }) => value)]) {
          if (one === undefined) continue;
          examples++;
          expect(fits(schema, one), JSON.stringify(one)).to.equal('');
        }
      }
    }
    for (const [name, { examples: more = [] }] of Object.entries(openapi.components.schemas)) {
      for (const one of more) expect(fits({ $ref: `#/components/schemas/${name}` }, one)).to.equal('');
    }
    expect(examples).to.be.above(10);
  });
});
