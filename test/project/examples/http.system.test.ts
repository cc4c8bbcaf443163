import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { freePorts } from '../../support/cluster-ports.js';
import { itSlow } from '../../support/depth.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { eventually } from '../../support/process.js';
import { useRuns } from './app-run.js';
import { Example } from './readme.js';

/** A service that echoes the request with a request count, and exits on `/die`. */
const SERVICE = `
let asked = 0;
require('node:http').createServer(async (request, response) => {
  if (request.url === '/die') process.exit(3);
  const chunks = [];
  for await (const chunk of request) chunks.push(chunk);
  response.writeHead(201, { 'content-type': 'text/plain', 'x-pid': process.pid });
  response.end(Buffer.concat([Buffer.from(++asked + ' ' + request.method + ' '), ...chunks]));
}).listen(process.env.PORT, '127.0.0.1');
`;

const FIRST_EPHEMERAL_PORT = 32_768;

interface HttpResponse {
  readonly status: number;
  readonly headers: object;
  readonly body: string;
  readonly encoding?: string;
}

describe('examples: the HTTP adapter', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const start = useRuns();

  it('gives each service its own port, which the kernel assigns to no other socket', async () => {
    const service = `require('node:http').createServer((_, response) => response.end(process.env.PORT))
      .listen(process.env.PORT, '127.0.0.1')`;
    // Both adapters draw the same first port.
    const draw = 'data:text/javascript,const{random}=Math,draws=[0.5];Math.random=()=>draws.pop()??random()';
    const portOfService = async (): Promise<number> => {
      const app = await start('node', '--import', draw, 'examples/http/adapter.js', 'node', '-e', service);
      return Number((JSON.parse(await app.handle({ method: 'POST', path: '/' })) as HttpResponse).body);
    };
    const ports = await Promise.all([portOfService(), portOfService()]);
    expect(ports[0]).to.not.equal(ports[1]);
    for (const port of ports) expect(port).to.be.below(FIRST_EPHEMERAL_PORT);
  });

  it('forwards a request once per idempotency key and rejects invalid requests', async () => {
    const app = await start('node', 'examples/http/adapter.js', 'node', '-e', SERVICE);
    const send = async (request: object): Promise<HttpResponse> =>
      JSON.parse(await app.handle({ method: 'POST', path: '/', ...request })) as HttpResponse;
    const headers = { 'content-type': 'text/plain' };
    expect(await send({ body: 'é' })).to.deep.equal({ status: 201, headers, body: '1 POST é' });
    const binary = await send({ body: '/w==', encoding: 'base64' });
    expect([binary.encoding, Buffer.from(binary.body, 'base64').at(-1)]).to.deep.equal(['base64', 255]);
    const once = {
      headers: { 'idempotency-key': 'a', connection: 'close', 'content-length': '9' },
      body: 'x',
    };
    expect((await send(once)).body).to.equal('3 POST x');
    expect((await send(once)).body).to.equal('3 POST x');
    expect(await app.handle({ method: 'POST', path: '/', ...once, body: 'y' })).to.match(/^error: .*another/);
    const path = '/';
    const bad = ['', 'null', { method: 'CONNECT', path }, { method: 'GET', path: 'x' }, { method: 'GET' }];
    const worse = [
      { path: '/a b' },
      { path, headers: { 'a b': 'c' } },
      { path, headers: null },
      { path, body: 5 },
    ];
    for (const value of [...bad, ...worse.map((more) => ({ method: 'PUT', ...more }))]) {
      expect(await app.handle(value), JSON.stringify(value)).to.match(/^error: /);
    }
    expect(await app.read({ method: 'POST', path })).to.match(/^error: /);
    expect(await app.read({ method: 'GET', path })).to.include('4 GET');
    const death = await app.handle({ method: 'POST', path: '/die' }).catch(String);
    expect(death).to.match(/the service (did not respond|exited with 3)/);
  });

  itSlow('includes the service state and the cached responses in a snapshot', async () => {
    const args = ['examples/http/adapter.js', '--state', '/', 'node', 'examples/http/likes.js'];
    const [one, other] = await Promise.all([start('node', ...args), start('node', ...args)]);
    const like = { method: 'POST', path: '/cats', headers: { 'idempotency-key': 'a' } };
    const response = await one.handle(like);
    const file = join(tmpdir(), `paxosd-http-${process.pid}`);
    try {
      expect([await one.save(file), await other.load(file)]).to.deep.equal(['', '']);
    } finally {
      await rm(file, { force: true });
    }
    expect(await other.handle(like)).to.equal(response);
    expect(await other.read({ method: 'GET', path: '/' })).to.include('{\\"cats\\":1}');
  });

  const cluster = useClusters();

  itSlow('executes each request exactly once across a leader failure', async () => {
    const example = await Example.start('http', cluster);
    const [port = 0] = await freePorts(1);
    const front = example.run(`node examples/http/front.js ${port} 7101,7102,7103`);
    const url = `http://127.0.0.1:${port}/cats`;
    const send = (method: string, key?: string): Promise<Response> =>
      fetch(url, { method, ...(key && { headers: { 'idempotency-key': key } }) });
    await eventually('the front', () =>
      send('GET').then(
        () => true,
        () => undefined,
      ),
    );
    await example.type((line) =>
      line.replace(/^curl/, "curl -sS --noproxy '*'").replace('8080', String(port)),
    );
    await (await example.all.leader()).kill();
    const meanwhile = await Promise.all([send('POST'), send('POST', 'order-18'), send('POST', 'order-17')]);
    const counts = await Promise.all(meanwhile.map((response) => response.json()));
    expect(counts[2]).to.deep.equal({ cats: 2 });
    expect(counts.slice(0, 2)).to.have.deep.members([{ cats: 3 }, { cats: 4 }]);
    expect((await send('POST', 'order-18')).status).to.equal(200);
    expect(await (await send('GET')).json()).to.deep.equal({ cats: 4 });
    expect(front.stderr).to.equal('');
  });
});
