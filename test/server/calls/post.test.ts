import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect } from 'chai';
import { addressesOf, outcomeOf, post, type Posting } from '../../../src/server/calls/post.js';

type Answer = (response: ServerResponse, request: IncomingMessage) => void;

const LOOPBACK = '127.0.0.1';

/** Longer than an answer over the loopback takes on a busy machine. */
const PATIENCE_MS = 20_000;

/** Names are looked up nowhere but here. */
const nowhere = (name: string): Promise<never> => Promise.reject(new Error(`asked for ${name}`));

const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error));

describe('a value that is posted', () => {
  let server: Server;
  let answer: Answer;
  let seen: { readonly request: IncomingMessage; readonly body: string }[];

  before(async () => {
    server = createServer((request, response) => {
      response.on('error', () => undefined);
      void text(request).then((body) => {
        seen.push({ request, body });
        answer(response, request);
      });
    }).listen(0, LOOPBACK);
    await once(server, 'listening');
  });

  beforeEach(() => {
    seen = [];
    answer = (response) => response.end('ch_1');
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
      timeout_ms: PATIENCE_MS,
      resolve: nowhere,
      ...more,
    };
  }

  it('comes with its key and the headers, and the answer comes back', async () => {
    const headers = { 'content-type': ['application/json'], authorization: ['Bearer secret'] };
    const posted = await post(posting(LOOPBACK, { headers }));
    expect(posted).to.eql({ outcome: 'done', status: '200 OK', answer: 'ch_1' });
    const [{ request, body } = expect.fail('nothing came')] = seen;
    expect([request.method, request.url, body]).to.eql(['POST', '/charges?shop=1', '17 €']);
    expect(request.headers).to.include({
      'idempotency-key': '5.2.3af4868b88fae430',
      'content-type': 'application/json',
      authorization: 'Bearer secret',
      'content-length': '6',
    });
  });

  it('is done, refused or to be tried again by the status', () => {
    const by = { done: [200, 201, 204, 299], again: [408, 409, 425, 429, 500, 502, 503, 504, 599] };
    const refused = [300, 301, 302, 307, 308, 400, 401, 403, 404, 410, 422, 451, 499];
    for (const [outcome, statuses] of Object.entries({ ...by, refused }))
      for (const status of statuses) expect(outcomeOf(status), String(status)).to.equal(outcome);
  });

  it('follows no redirect', async () => {
    answer = (response) => response.writeHead(307, { location: '/elsewhere' }).end();
    expect(await post(posting())).to.include({ outcome: 'refused', status: '307 Temporary Redirect' });
    expect(seen).to.have.length(1);
  });

  it('has no outcome without a whole answer', async () => {
    const failure = (more?: Partial<Posting>): Promise<string> =>
      post(posting(LOOPBACK, more)).then(({ outcome }) => expect.fail(outcome), messageOf);
    answer = () => undefined;
    expect(await failure({ timeout_ms: 100 })).to.equal('no response within 0.1 s');
    answer = (response) => response.writeHead(200).write('half', () => response.destroy());
    expect(await failure()).to.match(/aborted|hang up|ECONNRESET/);
    answer = (response) => response.destroy();
    expect(await failure()).to.match(/hang up|ECONNRESET/);
  });

  it('leaves out an answer that is no text, or has no end', async () => {
    answer = (response) => response.end(Buffer.from([0xff, 0xfe]));
    expect(await post(posting())).to.eql({ outcome: 'done', status: '200 OK', answer: undefined });
    answer = (response) => {
      const more = (): void => {
        if (!response.destroyed) response.write(Buffer.alloc(65_536, 'x'), more);
      };
      more();
    };
    expect(await post(posting())).to.eql({ outcome: 'done', status: '200 OK', answer: undefined });
  });

  it('goes where the name was found to lead, which is looked up once', async () => {
    const asked: string[] = [];
    const resolve = (name: string): Promise<{ address: string; family: number }[]> => {
      asked.push(name);
      return Promise.resolve([{ address: LOOPBACK, family: 4 }]);
    };
    const refusal = await post(posting('pay.example', { resolve })).catch(messageOf);
    expect(refusal).to.equal(
      'pay.example resolves to 127.0.0.1, a loopback address, and was not called; add --inside to allow internal addresses',
    );
    expect(seen).to.eql([]);
    expect(await post(posting('pay.example', { resolve, inside: true }))).to.include({ outcome: 'done' });
    expect(asked).to.eql(['pay.example', 'pay.example']);
    expect(seen[0]?.request.headers.host).to.match(/^pay\.example:/);
  });

  it('may go to an address in the URL, and to localhost, without a question', async () => {
    for (const host of [LOOPBACK, 'localhost', '2130706433'])
      expect(await post(posting(host)), host).to.include({ outcome: 'done' });
  });
});

describe('the addresses of a name', () => {
  const found =
    (...addresses: string[]) =>
    () =>
      Promise.resolve(addresses.map((address) => ({ address, family: address.includes(':') ? 6 : 4 })));

  it('are all called if all are public, and none if one isn’t', async () => {
    const all = await addressesOf('pay.example', false, found('1.2.3.4', '2a00::1'));
    expect(all.map(({ address }) => address)).to.eql(['1.2.3.4', '2a00::1']);
    for (const bad of ['10.0.0.1', '169.254.169.254', '::ffff:127.0.0.1', 'fe80::1']) {
      const refusal = await addressesOf('pay.example', false, found('1.2.3.4', bad)).catch(String);
      expect(refusal).to.include(`pay.example resolves to ${bad}`);
    }
    expect(await addressesOf('pay.example', false, found()).catch(String)).to.include('has no address');
  });
});
