import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { Agent, request, type IncomingMessage, type RequestOptions, type ServerResponse } from 'node:http';
import { createServer, type Socket } from 'node:net';
import { text as textOf } from 'node:stream/consumers';
import { MAX_RETAINED_BYTES } from '../../../src/keep/proxy/http-exchange.js';
import type { ProxyOptions } from '../../../src/keep/proxy/proxy.js';
import { eventually } from '../../support/process.js';
import { promote, readAll, Rig, ROUTES, type TestProxy } from './rig.js';

const HTTP: Partial<ProxyOptions> = { modes: ['http'], retry: 'idempotent' };
const READS: Partial<ProxyOptions> = { modes: ['http'], retry: 'reads' };
const UPGRADE = 'GET /ws HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n';

interface Result {
  readonly status: number | undefined;
  readonly headers: IncomingMessage['headers'];
  readonly body: string;
}

function begin({ port }: TestProxy, options: RequestOptions = {}, body?: string): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    request({ host: '127.0.0.1', port, agent: false, ...options }, resolve)
      .on('error', reject)
      .end(body);
  });
}

async function fetchFrom(node: TestProxy, options: RequestOptions = {}, body?: string): Promise<Result> {
  const response = await begin(node, options, body);
  return { status: response.statusCode, headers: response.headers, body: await textOf(response) };
}

/** Responds with the request as JSON. */
function mirror(incoming: IncomingMessage, response: ServerResponse): void {
  const { method, url, headers } = incoming;
  textOf(incoming).then(
    (body) => response.end(JSON.stringify({ method, url, headers, body })),
    () => undefined,
  );
}

const seenIn = ({ body }: Result): { headers: Record<string, string>; body: string } =>
  JSON.parse(body) as { headers: Record<string, string>; body: string };

describe('the proxy in HTTP mode', () => {
  const rig = Rig.forEach();

  /** A program that records its requests, and leaves the responses to the test. */
  async function manual(): Promise<{
    port: number;
    next: () => Promise<ServerResponse>;
    all: ServerResponse[];
  }> {
    const all: ServerResponse[] = [];
    let taken = 0;
    const port = await rig.httpProgram((incoming, response) =>
      incoming.resume().on('end', () => all.push(response)),
    );
    const next = (): Promise<ServerResponse> => {
      const index = taken++;
      return eventually('a request', () => all[index]);
    };
    return { port, next, all };
  }

  const send = async (node: TestProxy, text: string, from?: string): Promise<string> => {
    const client = rig.client(node, from);
    client.write(text, 'latin1');
    return (await readAll(client)).text;
  };

  describe('client addresses', () => {
    const FORGED = {
      'X-Forwarded-For': '127.0.0.1, 203.0.113.9, 127.0.0.10',
      X_Forwarded_For: '127.0.0.1',
      'X-Forwarded-Proto': 'https',
      'X-Forwarded-Host': 'example.org',
      'X-Real-IP': '127.0.0.1',
      'True-Client-IP': '127.0.0.1',
      Forwarded: 'for=127.0.0.1',
    };
    const trusted = [{ address: '127.0.0.8', prefix: 30 }];
    const forwarding = (result: Result): object =>
      Object.fromEntries(Object.entries(seenIn(result).headers).filter(([name]) => /forw|ip$/.test(name)));
    const direct = { 'x-forwarded-for': '127.0.0.5', 'x-real-ip': '127.0.0.5', 'x-forwarded-proto': 'http' };

    for (const route of ROUTES) {
      it(`replaces forged headers, and keeps those of a trusted load balancer, ${route}`, async () => {
        const { entry } = await rig.cluster(route, await rig.httpProgram(mirror), { ...HTTP, trusted });
        const headers = { ...FORGED, Connection: 'close, X-Forwarded-For' };
        expect(forwarding(await fetchFrom(entry, { headers, localAddress: '127.0.0.5' }))).to.deep.equal(
          direct,
        );
        expect(
          forwarding(await fetchFrom(entry, { headers: FORGED, localAddress: '127.0.0.9' })),
        ).to.deep.equal({
          'x-forwarded-for': '203.0.113.9',
          'x-real-ip': '203.0.113.9',
          'x-forwarded-proto': 'https',
          'x-forwarded-host': 'example.org',
          forwarded: 'for=127.0.0.1',
        });
      });
    }

    it('warns once if it discards the forwarding headers of a local reverse proxy', async () => {
      const { entry } = await rig.cluster('on the primary', await rig.httpProgram(mirror), {
        ...HTTP,
        trusted,
      });
      await fetchFrom(entry);
      await fetchFrom(entry, { headers: FORGED, localAddress: '127.0.0.9' });
      expect(entry.codes).to.deep.equal([]);
      for (const headers of [{ 'X-Real-IP': '203.0.113.9' }, FORGED]) {
        await fetchFrom(entry, { headers });
        expect(entry.codes).to.deep.equal(['keep-proxy-untrusted']);
      }
    });

    it('replaces forged headers on the primary if the forwarding node is still in TCP mode', async () => {
      const [primary, entry] = [await rig.node(HTTP), await rig.node()];
      promote(primary, await rig.httpProgram(mirror), 1, [entry]);
      const result = await fetchFrom(entry, { headers: FORGED, localAddress: '127.0.0.5' });
      expect(forwarding(result)).to.deep.equal(direct);
    });

    it('takes the address from a PROXY header that arrives together with the request', async () => {
      const options = { ...HTTP, trusted, accepts_proxy: true };
      const { entry } = await rig.cluster('on the primary', await rig.httpProgram(mirror), options);
      const text =
        'PROXY TCP4 203.0.113.9 192.0.2.1 1 80\r\nGET / HTTP/1.0\r\nX-Forwarded-For: 1.1.1.1\r\n\r\n';
      expect(await send(entry, text, '127.0.0.9'))
        .to.contain('"x-forwarded-for":"203.0.113.9"')
        .and.contain('"host":"192.0.2.1:80"');
    });
  });

  describe('messages', () => {
    const start = async (port: number): Promise<TestProxy> =>
      (await rig.cluster('through a tunnel', port, HTTP)).entry;

    it('forwards bodies of any size, and reuses the connection for requests that it can retry', async () => {
      let connections = 0;
      const entry = await start(
        await rig.httpProgram(mirror, (server) => server.on('connection', () => connections++)),
      );
      const agent = new Agent({ keepAlive: true, maxSockets: 1 });
      rig.defer(() => agent.destroy());
      const sizes = [...Array.from({ length: 30 }, (_, i) => i), 5_000_000];
      for (const size of sizes) {
        const headers = size % 5 === 1 ? { 'Transfer-Encoding': 'chunked' } : {};
        const result = await fetchFrom(entry, { agent, method: 'PUT', headers }, 'x'.repeat(size));
        expect(seenIn(result).body).to.have.length(size);
      }
      expect(connections).to.be.below(sizes.length / 2);
      expect(entry.proxy.counts).to.include({
        connections: 1,
        requests_total: sizes.length,
        failed_total: 0,
      });
    });

    it('preserves the status line, repeated headers and the bytes of header values', async () => {
      const name = Buffer.from('attachment; filename="ü€.txt"').toString('latin1');
      const head = `HTTP/1.1 299 Fine\r\nSet-Cookie: a=1\r\nSet-Cookie: b=2\r\n`;
      for (const size of [2, 2 * MAX_RETAINED_BYTES]) {
        const port = await rig.tcpProgram((socket) =>
          socket.once('data', () =>
            socket.end(
              `${head}Content-Length: ${size}\r\nContent-Disposition: ${name}\r\n\r\n${'x'.repeat(size)}`,
              'latin1',
            ),
          ),
        );
        const text = await send(await start(port), 'GET / HTTP/1.0\r\n\r\n');
        expect(text).to.equal(
          `${head}Content-Disposition: ${name}\r\nContent-Length: ${size}\r\nConnection: close\r\n\r\n${'x'.repeat(size)}`,
        );
      }
    });

    it('responds to HEAD, 204 and 304 without a body, and to pipelined requests in order', async () => {
      const port = await rig.httpProgram(({ url = '' }, response) => {
        response.statusCode = Number(url.slice(1));
        response.end('body');
      });
      const lines = ['HEAD /200', 'GET /204', 'GET /304', 'POST /201'].map(
        (line) => `${line} HTTP/1.1\r\nHost: a\r\n\r\n`,
      );
      const text = await send(await start(port), `${lines.join('')}GET /202 HTTP/1.0\r\n\r\n`);
      expect(text.match(/(?<=HTTP\/1.1 )\d+|body/g)?.join()).to.equal('200,204,304,201,body,202,body');
    });

    it('rejects a request with ambiguous framing, and keeps the framing that Connection lists', async () => {
      const entry = await start(await rig.httpProgram(mirror));
      const head = 'GET / HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\n';
      expect(await send(entry, `${head}Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n`)).to.match(
        /^HTTP\/1.1 400/,
      );
      expect(await send(entry, `${head}Connection: close, Content-Length\r\n\r\nbody`)).to.contain(
        '"body":"body"',
      );
    });

    it('leaves the decision on Expect: 100-continue to the program', async () => {
      const port = await rig.httpProgram(mirror, (server) =>
        server.on('checkContinue', (incoming: IncomingMessage, response: ServerResponse) => {
          if (incoming.url === '/no') return void response.writeHead(413).end();
          response.writeContinue();
          mirror(incoming, response);
        }),
      );
      const entry = await start(port);
      const head =
        'HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\nConnection: close\r\nExpect: 100-continue\r\n\r\n';
      expect(await send(entry, `POST /no ${head}`)).to.match(/^HTTP\/1.1 413/);
      const client = rig.client(entry);
      client.write(`POST /yes ${head}`);
      expect(String((await once(client, 'data'))[0])).to.equal('HTTP/1.1 100 Continue\r\n\r\n');
      client.write('body');
      expect((await readAll(client)).text).to.contain('"body":"body"');
    });

    it('passes interim responses and trailers, except to a client that cannot receive them', async () => {
      const port = await rig.tcpProgram((socket) =>
        socket.once('data', (request) =>
          socket.end(
            'HTTP/1.1 103 Early Hints\r\nLink: </a.css>\r\n\r\n' +
              `HTTP/1.1 ${/ \/(\d+)/.exec(String(request))?.[1]} A\r\nTrailer: Digest\r\nTransfer-Encoding: chunked\r\n\r\n` +
              '4\r\nbody\r\n0\r\nDigest: abc\r\n\r\n',
          ),
        ),
      );
      const entry = await start(port);
      const responseTo = (line: string): Promise<string> =>
        send(entry, `${line}\r\nHost: a\r\nConnection: close\r\n\r\n`);
      const hints = 'HTTP/1.1 103 Early Hints\r\nLink: </a.css>\r\n\r\n';
      expect(await responseTo('GET /200 HTTP/1.1')).to.equal(
        `${hints}HTTP/1.1 200 A\r\nTrailer: Digest\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nbody\r\n0\r\nDigest: abc\r\n\r\n`,
      );
      expect(await responseTo('GET /200 HTTP/1.0')).to.equal(
        'HTTP/1.1 200 A\r\nConnection: close\r\n\r\nbody',
      );
      expect(await responseTo('HEAD /200 HTTP/1.1')).to.equal(
        `${hints}HTTP/1.1 200 A\r\nConnection: close\r\n\r\n`,
      );
      expect(await responseTo('GET /304 HTTP/1.1')).to.equal(
        `${hints}HTTP/1.1 304 A\r\nConnection: close\r\n\r\n`,
      );
    });

    it('offers the program trailers but no transfer coding, and adds no length to a request', async () => {
      const port = await rig.httpProgram(({ headers }, response) =>
        response.end(`${String(headers['te'])} ${headers['content-length']}`),
      );
      const request = 'POST / HTTP/1.1\r\nHost: a\r\nTE: gzip, trailers\r\nConnection: TE, close\r\n\r\n';
      expect(await send(await start(port), request)).to.match(/\r\ntrailers undefined$/);
    });

    it('ignores an upgrade to HTTP/2, and forwards the request with its body', async () => {
      const entry = await start(await rig.httpProgram(mirror));
      const headers = { Connection: 'Upgrade', Upgrade: 'h2c' };
      for (const [method, body] of [
        ['GET', undefined],
        ['POST', 'body'],
      ]) {
        const seen = seenIn(await fetchFrom(entry, { method, headers }, body));
        expect([seen.body, seen.headers['upgrade']]).to.deep.equal([body ?? '', undefined]);
      }
    });

    it('responds 502 to an invalid response, without a retry', async () => {
      let requests = 0;
      const entry = await start(await rig.tcpProgram((socket) => socket.end(`SSH-2.0 ${++requests}\r\n`)));
      const { status, body } = await fetchFrom(entry);
      expect([status, requests, body]).to.match(/^502,1,.*invalid HTTP response/);
    });
  });

  for (const route of ROUTES) {
    describe(route, () => {
      it('sends nothing before the gate releases it', async () => {
        const { primary, entry } = await rig.cluster(route, await rig.httpProgram(mirror), HTTP);
        primary.is_withholding = true;
        const client = rig.client(entry).resume();
        client.write('POST / HTTP/1.1\r\nHost: a\r\n\r\n');
        await eventually('the response to reach the gate', () => primary.withheld[0]);
        primary.proxy.resetConnections();
        primary.gate.release(Infinity);
        expect(String((await once(client, 'data'))[0])).to.match(/^HTTP\/1.1 502/);
      });

      it('delivers a response that the program sends without reading the body', async () => {
        const port = await rig.tcpProgram((socket) =>
          socket.once('data', () =>
            socket
              .pause()
              .write('HTTP/1.1 413 Too Large\r\nContent-Length: 2\r\n\r\nno', () => socket.destroy()),
          ),
        );
        const { entry } = await rig.cluster(route, port, HTTP);
        for (let i = 0; i < 10; i++) {
          expect(await fetchFrom(entry, { method: 'POST' }, 'x'.repeat(3_000_000))).to.include({
            status: 413,
            body: 'no',
          });
        }
      });

      it('streams a response, and closes the request when the client leaves', async () => {
        const program = await manual();
        const pending = begin((await rig.cluster(route, program.port, HTTP)).entry);
        const response = await program.next();
        response.flushHeaders();
        const incoming = await pending;
        for (const part of ['one', 'two']) {
          response.write(part);
          expect(String((await once(incoming, 'data'))[0])).to.equal(part);
        }
        incoming.destroy();
        await once(response, 'close');
      });

      it('relays a WebSocket, with the bytes that accompany the handshake', async () => {
        const port = await rig.httpProgram(mirror, (server) =>
          server.on('upgrade', ({ headers }: IncomingMessage, socket: Socket) => {
            socket.write(
              `HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n${String(headers['x-real-ip'])} `,
            );
            socket.pipe(socket);
          }),
        );
        const client = rig.client((await rig.cluster(route, port, HTTP)).entry, '127.0.0.5');
        const all = readAll(client);
        client.write(`${UPGRADE}early `);
        await once(client, 'data');
        client.end('x'.repeat(2_000_000));
        const { text, ending } = await all;
        expect([
          text.split('\r\n\r\n')[1] === `127.0.0.5 early ${'x'.repeat(2_000_000)}`,
          ending,
        ]).to.deep.equal([true, 'end']);
      });

      it('forwards nothing after an upgrade that the program declines', async () => {
        const program = await manual();
        const { entry } = await rig.cluster(route, program.port, HTTP);
        const text = send(entry, `${UPGRADE}GET /hidden HTTP/1.1\r\nHost: a\r\n\r\n`);
        (await program.next()).writeHead(403, { 'Content-Length': 1_000_000 }).end('x'.repeat(1_000_000));
        expect(await text).to.match(/^HTTP\/1.1 403[^]*\r\n\r\nx{1000000}$/);
        expect(program.all).to.have.length(1);
      });

      it('resets the client if a response without a length is cut off', async () => {
        const port = await rig.tcpProgram((socket) =>
          socket.once('data', () =>
            socket.write('HTTP/1.0 200 OK\r\n\r\npartial', () => socket.resetAndDestroy()),
          ),
        );
        const client = rig.client((await rig.cluster(route, port, HTTP)).entry);
        client.write('GET / HTTP/1.0\r\n\r\n');
        expect((await readAll(client)).ending).to.equal('ECONNRESET');
      });

      it('finishes requests in progress before a switchover, and holds new ones for the next primary', async () => {
        const [program, next] = [await manual(), await rig.node(HTTP)];
        const { primary, entry } = await rig.cluster(route, program.port, HTTP);
        const events = begin(entry);
        (await program.next()).writeHead(200, { 'Content-Type': 'text/event-stream' }).flushHeaders();
        (await events).on('error', () => undefined);
        const slow = fetchFrom(entry, { method: 'POST' });
        const response = await program.next();
        const steps: string[] = [];
        const drained = primary.proxy.drain(async () => {
          steps.push('stopped');
          primary.proxy.resetConnections();
          promote(next, await rig.httpProgram(mirror), 2, [primary, entry]);
        });
        const held = fetchFrom(entry, { method: 'POST' }, 'held');
        await eventually('the request to wait', () => entry.proxy.counts.waiting === 1 || undefined);
        steps.push('responded');
        response.end('slow');
        await drained;
        expect([steps, (await slow).body, seenIn(await held).body]).to.deep.equal([
          ['responded', 'stopped'],
          'slow',
          'held',
        ]);
        expect([program.all.length, primary.codes.includes('keep-proxy-drain')]).to.deep.equal([2, false]);
      });

      it('ends a drain at its timeout, and admits requests again if the program stays', async () => {
        const program = await manual();
        const { primary, entry } = await rig.cluster(route, program.port, { ...HTTP, drain_ms: 20 });
        const first = fetchFrom(entry);
        const response = await program.next();
        await primary.proxy.drain(() => Promise.resolve());
        expect(primary.codes).to.deep.equal(['keep-proxy-drain']);
        const second = fetchFrom(entry);
        (await program.next()).end('second');
        response.end('first');
        expect([(await first).body, (await second).body]).to.deep.equal(['first', 'second']);
      });
    });
  }

  describe('connections to the program', () => {
    const ok = (body: string): string => `HTTP/1.1 200 OK\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
    const LAST = 'GET /last HTTP/1.0\r\n\r\n';

    for (const route of ROUTES) {
      it(`ends the previous connection normally when a POST opens a new one ${route}`, async () => {
        const inputs: ReturnType<typeof readAll>[] = [];
        const port = await rig.tcpProgram((socket) => {
          inputs.push(readAll(socket));
          socket.once('data', () => socket.write(ok('done')));
        });
        const { entry } = await rig.cluster(route, port, HTTP);
        const agent = new Agent({ keepAlive: true, maxSockets: 1 });
        rig.defer(() => agent.destroy());
        for (const body of ['first', 'second']) await fetchFrom(entry, { agent, method: 'POST' }, body);
        expect(inputs).to.have.length(2);
        const first = await inputs[0];
        expect(first?.text).to.match(/\r\nfirst$/);
        expect(first?.ending).to.equal('end');
      });
    }

    it('does not mix up concurrent responses whose buffers are reused', async () => {
      const bodyOf = (path = ''): string => path.repeat(Number(path.slice(1)));
      const port = await rig.httpProgram(({ url }, response) => response.end(bodyOf(url)));
      const { entry } = await rig.cluster('on the primary', port, HTTP);
      const client = async (no: number): Promise<void> => {
        for (const count of [9_000, 20_000, 100_000]) {
          const path = `/${count + no}`;
          const { body } = await fetchFrom(entry, { path });
          expect(body === bodyOf(path), path).to.equal(true);
        }
      };
      await Promise.all(Array.from({ length: 8 }, (_, no) => client(no)));
    });

    // The program ends an idle connection at the worst moment, after it has served others without doing so.
    for (const [name, last_output] of [
      ['closes', ''],
      ['sends 408 on', 'HTTP/1.1 408 Request Timeout\r\nContent-Length: 0\r\n\r\n'],
    ] as const) {
      it(`fails no request if the program ${name} an idle connection while a request is in flight`, async () => {
        const executed: string[] = [];
        const used = new WeakSet<Socket>();
        const port = await rig.httpProgram((incoming, response) => {
          const { socket, url = '' } = incoming;
          if (used.has(socket) && url !== '/open') return void socket.end(last_output);
          used.add(socket);
          if (url !== '/open') executed.push(url);
          incoming.resume().on('end', () => response.end());
        });
        const { entry } = await rig.cluster('through a tunnel', port, HTTP);
        const agent = new Agent({ keepAlive: true, maxSockets: 1 });
        rig.defer(() => agent.destroy());
        const large = 'x'.repeat(MAX_RETAINED_BYTES + 1);
        const requests = [
          [{ method: 'POST', path: '/post' }, 'x'],
          [{ method: 'PUT', path: '/small' }, 'x'],
          [{ method: 'PUT', path: '/large' }, large],
          [{ method: 'PUT', path: '/chunked', headers: { 'Transfer-Encoding': 'chunked' } }, large],
          [{ path: '/get' }, undefined],
        ] as const;
        for (const [options, body] of requests) {
          for (let i = 0; i < 2; i++) await fetchFrom(entry, { agent, path: '/open' });
          expect((await fetchFrom(entry, { agent, ...options }, body)).status, options.path).to.equal(200);
        }
        expect(executed).to.deep.equal(requests.map(([{ path }]) => path));
      });
    }

    // A load balancer sends the requests of different users over one connection.
    for (const [name, request, head] of [
      ['HEAD', 'HEAD / HTTP/1.1\r\nHost: a\r\n\r\n', 'HTTP/1.1 200 OK\r\nContent-Length: 43\r\n\r\n'],
      ['a 304', 'GET / HTTP/1.1\r\nHost: a\r\n\r\n', 'HTTP/1.1 304 OK\r\nContent-Length: 43\r\n\r\n'],
      ['a GET with a body', 'GET / HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\n\r\nbody', ok('')],
    ] as const) {
      it(`does not take late output after ${name} for the next response`, async () => {
        const port = await rig.tcpProgram((socket) => {
          let is_used = false;
          socket.on('data', (chunk: Buffer) => {
            if (chunk.includes('/last')) socket.write(ok(is_used ? 'stale' : 'fresh'));
            else if (!is_used) socket.write(head);
            is_used = true;
          });
        });
        const { entry } = await rig.cluster('on the primary', port, HTTP);
        expect(await send(entry, `${request}${LAST}`)).to.match(/fresh$/);
      });
    }

    it('delimits a response with the identity coding, and detects that it was cut off', async () => {
      const head = 'HTTP/1.1 200 OK\r\nTransfer-Encoding: identity\r\n\r\n';
      const port = await rig.tcpProgram((socket) =>
        socket.once('data', (chunk: Buffer) => {
          if (chunk.includes('/last')) socket.write(`${head}partial`, () => socket.resetAndDestroy());
          else socket.end(`${head}whole`);
        }),
      );
      const { entry } = await rig.cluster('on the primary', port, HTTP);
      const client = rig.client(entry);
      client.write(LAST);
      expect((await readAll(client)).ending).to.equal('ECONNRESET');
      expect((await fetchFrom(entry, { headers: { Connection: 'keep-alive' } })).body).to.equal('whole');
    });

    it('retries a body that has arrived in many chunks', async () => {
      let requests = 0;
      const port = await rig.httpProgram((incoming, response) => {
        if (requests++ > 0) mirror(incoming, response);
        else incoming.resume().on('end', () => incoming.socket.destroy());
      });
      const { entry } = await rig.cluster('on the primary', port, HTTP);
      const parts = Array.from({ length: 300 }, (_, i) => String(i % 10));
      const head = 'PUT / HTTP/1.1\r\nHost: a\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n';
      const text = await send(entry, `${head}${parts.map((part) => `1\r\n${part}\r\n`).join('')}0\r\n\r\n`);
      expect(text).to.contain(`"body":"${parts.join('')}"`);
    });

    it('keeps concurrent large responses apart, also through a node in TCP mode', async () => {
      const [primary, ...others] = [await rig.node(HTTP), await rig.node(HTTP), await rig.node()];
      const bodyOf = (path = ''): string => path.repeat(1_000_000);
      const port = await rig.httpProgram(({ url }, response) => response.end(bodyOf(url)));
      promote(primary, port, 1, others);
      const results = [primary, primary, ...others, ...others].map(
        async (node, i) => (await fetchFrom(node, { path: `/${i}` })).body === bodyOf(`/${i}`),
      );
      expect(await Promise.all(results)).to.deep.equal(Array(6).fill(true));
    });
  });

  describe('a response that is interrupted', () => {
    /** Starts a response without a length, and resolves once the client has its beginning. */
    async function partial(options: Partial<ProxyOptions> = {}) {
      const sockets: Socket[] = [];
      const port = await rig.tcpProgram((socket) =>
        socket.once('data', () => sockets.push(socket) && socket.write('HTTP/1.0 200 OK\r\n\r\npartial')),
      );
      const { primary, entry } = await rig.cluster('through a tunnel', port, { ...HTTP, ...options });
      const client = rig.client(entry);
      const ending = readAll(client).then((result) => result.ending);
      client.write('GET / HTTP/1.0\r\n\r\n');
      await once(client, 'data');
      return { primary, client, ending, program: sockets[0]! };
    }

    // A client repeats a request if a reused connection ends before the first byte of the response.
    for (const route of [...ROUTES, 'through a node in TCP mode'] as const) {
      it(`reaches the client before the connection ends, ${route}`, async () => {
        const CHUNKED = 'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nsaved\r\n';
        const SIZED = 'HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nsaved';
        const SWITCHED = 'HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nsaved';
        const POST = 'POST / HTTP/1.1\r\nHost: a\r\n\r\n';
        let respond: (socket: Socket) => void;
        const port = await rig.tcpProgram((socket) => socket.once('data', () => respond(socket)));
        const primary = await rig.node(HTTP);
        const entry =
          route === 'on the primary' ? primary : await rig.node(route === 'through a tunnel' ? HTTP : {});
        promote(primary, port, 1, [entry]);
        primary.is_withholding = true;
        for (const [request, response, close, ending] of [
          [POST, CHUNKED, 'end', 'end'],
          [POST, SIZED, 'end', 'end'],
          [POST, `${CHUNKED}invalid\r\n`, 'end', 'ECONNRESET'],
          [POST, CHUNKED, 'resetAndDestroy', 'ECONNRESET'],
          ['POST / HTTP/1.0\r\n\r\n', CHUNKED, 'end', 'ECONNRESET'],
          [UPGRADE, SWITCHED, 'resetAndDestroy', 'ECONNRESET'],
        ] as const) {
          respond = (socket) => socket.write(response, () => socket[close]());
          const client = rig.client(entry);
          const all = readAll(client);
          primary.withheld.length = 0;
          client.write(request);
          // The gate releases the response and the end of the connection together.
          await eventually('the end to reach the gate', () => primary.withheld[1]);
          primary.gate.release(Infinity);
          const result = await all;
          expect([result.text.includes('saved'), result.ending], response).to.deep.equal([true, ending]);
        }
      });
    }

    it('ends with a reset if the program has exited, even if it runs again', async () => {
      const first_run = spawn('sleep', ['60']);
      rig.defer(() => first_run.kill());
      let { pid } = first_run;
      const { program, ending } = await partial({ listenerOf: () => pid });
      first_run.kill();
      await once(first_run, 'exit');
      pid = process.pid;
      program.end();
      expect(await ending).to.equal('ECONNRESET');
    });

    it('ends with a reset if the program is being stopped', async () => {
      const { primary, program, ending } = await partial();
      primary.upstream = undefined;
      program.end();
      expect(await ending).to.equal('ECONNRESET');
    });

    it('ends with a reset if the client half-closes, or sends invalid input', async () => {
      const [first, second] = [await partial(), await partial()];
      first.client.end();
      second.client.write('invalid\r\n');
      expect([await first.ending, await second.ending]).to.deep.equal(['ECONNRESET', 'ECONNRESET']);
    });

    it('is not replaced by the error status for later input', async () => {
      const program = await manual();
      const client = rig.client((await rig.cluster('on the primary', program.port, HTTP)).entry);
      client.write('POST / HTTP/1.1\r\nHost: a\r\n\r\n');
      await program.next();
      client.write('invalid\r\n');
      expect(await readAll(client)).to.deep.equal({ text: '', ending: 'ECONNRESET' });
    });
  });

  it('rejects an oversized head and an invalid chunk, and limits the size of pipelined requests', async () => {
    const node = await rig.node(HTTP);
    const head = (bytes: number): string => `GET / HTTP/1.1\r\nHost: a\r\nA: ${'x'.repeat(bytes)}\r\n\r\n`;
    expect(await send(node, head(66_000))).to.match(/^HTTP\/1.1 431/);
    expect(await send(node, 'PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\nx\r\n')).to.match(
      /^HTTP\/1.1 400/,
    );
    for (const text of [head(1).repeat(129), head(60_000).repeat(6)]) {
      expect(await send(node, text)).to.equal('');
    }
  });

  it('fails no request when a tunnel is replaced because its key was removed', async () => {
    const [program, primary, entry] = [await manual(), await rig.node(HTTP), await rig.node(HTTP)];
    const retire: (() => void)[] = [];
    const port = await rig.listen(createServer((socket) => retire.push(primary.proxy.acceptTunnel(socket))));
    promote({ ...primary, node_port: port }, program.port, 1, [entry]);
    promote(primary, program.port, 1, []);
    const first = fetchFrom(entry, { method: 'POST' });
    const response = await program.next();
    retire[0]?.();
    const second = fetchFrom(entry, { method: 'POST' });
    await eventually('the request to wait', () => entry.proxy.counts.waiting === 1 || undefined);
    response.end('first');
    (await program.next()).end('second');
    expect([(await first).body, (await second).body, retire.length]).to.deep.equal(['first', 'second', 2]);
  });

  it('does not forward a held request whose client has left', async () => {
    const node = await rig.node(HTTP);
    const { counts } = node.proxy;
    for (const text of [UPGRADE, 'POST / HTTP/1.1\r\nHost: a\r\n\r\n']) {
      const client = rig.client(node);
      client.write(text);
      await eventually('the request to wait', () => counts.waiting === 1 || undefined);
      client.destroy();
      await eventually('the request to end', () => counts.waiting + counts.connections === 0 || undefined);
    }
    expect(counts).to.include({ requests_active: 0, failed_total: 0 });
  });

  describe('after a crash', () => {
    it('retries idempotent requests on the next primary, and reports an unknown outcome for the others', async () => {
      const [program, next] = [await manual(), await rig.node(HTTP)];
      const { primary, entry } = await rig.cluster('through a tunnel', program.port, HTTP);
      const get = fetchFrom(entry);
      // Even a response that has begun is retried, as long as the client has received none of it.
      (await program.next()).writeHead(200, { 'Content-Length': 100 }).write('partial');
      const put = fetchFrom(entry, { method: 'PUT' }, 'small');
      const others = [
        fetchFrom(entry, { method: 'POST' }, 'small'),
        fetchFrom(entry, { method: 'PUT' }, 'x'.repeat(MAX_RETAINED_BYTES + 1)),
      ];
      await eventually('the requests to arrive', () => program.all.length === 4 || undefined);
      primary.proxy.close();
      for (const { status, headers, body } of await Promise.all(others)) {
        expect([status, headers['paxosd-outcome'], body]).to.match(/^502,unknown,.*The outcome is unknown/);
      }
      expect([entry.proxy.problem, entry.proxy.is_holding], 'readiness').to.deep.equal([undefined, true]);
      promote(next, await rig.httpProgram(mirror), 2, [entry]);
      expect([(await get).status, seenIn(await put).body]).to.deep.equal([200, 'small']);
      expect(entry.proxy.counts).to.include({ retried_total: 2, failed_total: 2 });
    });

    for (const path of ['on the primary', 'through a tunnel'] as const) {
      it(`does not repeat a write that the program may still be executing, ${path}`, async () => {
        const program = await manual();
        const { primary, entry } = await rig.cluster(path, program.port, HTTP);
        const put = fetchFrom(entry, { method: 'PUT' }, 'first');
        await program.next();
        const get = fetchFrom(entry);
        await program.next();
        primary.proxy.cutOffProgram();
        (await program.next()).end('repeated');
        expect([(await put).headers['paxosd-outcome'], (await get).body]).to.deep.equal([
          'unknown',
          'repeated',
        ]);
        expect(program.all).to.have.lengthOf(3);
      });
    }

    it('repeats a write after the program has exited and runs again in the same epoch', async () => {
      const first_run = spawn('sleep', ['60']);
      rig.defer(() => first_run.kill());
      let { pid } = first_run;
      const program = await manual();
      const { entry } = await rig.cluster('on the primary', program.port, { ...HTTP, listenerOf: () => pid });
      const put = fetchFrom(entry, { method: 'PUT' }, 'small');
      const first = await program.next();
      first_run.kill();
      await once(first_run, 'exit');
      pid = process.pid;
      first.socket?.end();
      (await program.next()).end('repeated');
      expect((await put).body).to.equal('repeated');
    });

    it('sends a request that breaks every connection only twice', async () => {
      let requests = 0;
      const port = await rig.httpProgram(({ socket }) => {
        requests++;
        socket.destroy();
      });
      const { entry } = await rig.cluster('on the primary', port, HTTP);
      expect([(await fetchFrom(entry)).status, requests]).to.deep.equal([502, 2]);
    });

    it('responds 503 if no primary appears in time', async () => {
      const { status, headers } = await fetchFrom(
        await rig.node({ ...HTTP, wait_ms: 20 }),
        { method: 'POST' },
        'x',
      );
      expect([status, headers['paxosd-outcome'], headers['retry-after']]).to.deep.equal([
        503,
        'not-executed',
        '1',
      ]);
    });
  });

  it('repeats no write by default', async () => {
    const program = await manual();
    const { entry } = await rig.cluster('on the primary', program.port, { modes: ['http'] });
    const put = fetchFrom(entry, { method: 'PUT' }, 'small');
    (await program.next()).destroy();
    const { status, headers } = await put;
    expect([status, headers['paxosd-outcome']]).to.deep.equal([502, 'unknown']);
  });

  for (const route of ROUTES) {
    describe(`with --front-retry reads, ${route}`, () => {
      const WRITES = ['PUT', 'DELETE'];
      const outcomeOf = ({ status, headers }: Result): string =>
        `${status} ${String(headers['paxosd-outcome'])}`;

      it('repeats a GET but no write when the program drops its connections', async () => {
        const program = await manual();
        const { entry } = await rig.cluster(route, program.port, READS);
        const get = fetchFrom(entry);
        const writes = WRITES.map((method) => fetchFrom(entry, { method }));
        const attempts = [await program.next(), await program.next(), await program.next()];
        for (const attempt of attempts) attempt.destroy();
        expect((await Promise.all(writes)).map(outcomeOf)).to.deep.equal(['502 unknown', '502 unknown']);
        (await program.next()).end('repeated');
        expect([(await get).body, program.all.length]).to.deep.equal(['repeated', 4]);
      });

      it('reports not-executed only for the write that it has not sent, if no primary follows', async () => {
        const program = await manual();
        const { primary, entry } = await rig.cluster(route, program.port, { ...READS, wait_ms: 1_000 });
        const sent = fetchFrom(entry, { method: 'PUT' }, 'sent');
        await program.next();
        primary.upstream = undefined;
        entry.upstream = undefined;
        primary.proxy.resetConnections();
        const results = await Promise.all([sent, fetchFrom(entry, { method: 'PUT' }, 'unsent')]);
        expect(results.map(outcomeOf)).to.deep.equal(['502 unknown', '503 not-executed']);
        expect(program.all).to.have.lengthOf(1);
      });

      it('sends no write on a used connection, which the program may be closing', async () => {
        const used = new Set<Socket>();
        const port = await rig.httpProgram((incoming, response) => {
          if (used.has(incoming.socket)) incoming.socket.destroy();
          else mirror(incoming, response);
          used.add(incoming.socket);
        });
        const { entry } = await rig.cluster(route, port, READS);
        const agent = new Agent({ keepAlive: true, maxSockets: 1 });
        rig.defer(() => agent.destroy());
        for (const method of ['GET', ...WRITES]) {
          expect((await fetchFrom(entry, { agent, method })).status, method).to.equal(200);
        }
        expect(entry.proxy.counts).to.include({ connections: 1, retried_total: 0 });
      });

      it('fails no write in a switchover', async () => {
        const [program, next] = [await manual(), await rig.node(READS)];
        const { primary, entry } = await rig.cluster(route, program.port, READS);
        const slow = fetchFrom(entry, { method: 'PUT' }, 'slow');
        const response = await program.next();
        const drained = primary.proxy.drain(async () => {
          primary.proxy.resetConnections();
          promote(next, await rig.httpProgram(mirror), 2, [primary, entry]);
        });
        const held = fetchFrom(entry, { method: 'PUT' }, 'held');
        await eventually('the request to wait', () => entry.proxy.counts.waiting === 1 || undefined);
        response.end('finished');
        await drained;
        expect([(await slow).body, seenIn(await held).body]).to.deep.equal(['finished', 'held']);
      });
    });
  }

  it('with --front-retry reads, sends the next primary only the write that was still unsent at a crash', async () => {
    const [program, next] = [await manual(), await rig.node(READS)];
    const { primary, entry } = await rig.cluster('through a tunnel', program.port, READS);
    const sent = fetchFrom(entry, { method: 'PUT' }, 'sent');
    await program.next();
    primary.proxy.close();
    expect((await sent).headers['paxosd-outcome']).to.equal('unknown');
    const unsent = fetchFrom(entry, { method: 'PUT' }, 'unsent');
    await eventually('the request to wait', () => entry.proxy.counts.waiting === 1 || undefined);
    promote(next, await rig.httpProgram(mirror), 2, [entry]);
    expect(seenIn(await unsent).body).to.equal('unsent');
    expect(entry.proxy.counts).to.include({ retried_total: 0, failed_total: 1 });
  });

  describe('on a stopping node', () => {
    it('serves the requests that it holds, and closes their connections', async () => {
      const [entry, next] = [await rig.node(HTTP), await rig.node(HTTP)];
      const held = fetchFrom(entry, { method: 'POST', headers: { Connection: 'keep-alive' } }, 'held');
      await eventually('the request to wait', () => entry.proxy.counts.waiting === 1 || undefined);
      entry.proxy.beginClosing();
      const finished = entry.proxy.finish(() => true).then(() => entry.proxy.close());
      expect(entry.proxy.problem).to.equal('this node is stopping');
      promote(next, await rig.httpProgram(mirror), 1, [entry]);
      expect([seenIn(await held).body, (await held).headers.connection]).to.deep.equal(['held', 'close']);
      await finished;
    });

    it('finishes a request through an open tunnel, even if it has lost contact with the members', async () => {
      const program = await manual();
      const { entry } = await rig.cluster('through a tunnel', program.port, HTTP);
      const result = fetchFrom(entry, { method: 'POST' });
      const response = await program.next();
      const finished = entry.proxy.finish(() => false).then(() => entry.proxy.close());
      response.end('done');
      expect((await result).body).to.equal('done');
      await finished;
    });

    it('fails held requests immediately if no node can serve them', async () => {
      const entry = await rig.node(HTTP);
      const held = fetchFrom(entry);
      await eventually('the request to wait', () => entry.proxy.counts.waiting === 1 || undefined);
      await entry.proxy.finish(() => false);
      entry.proxy.close();
      expect((await held).status).to.equal(503);
    });
  });
});
