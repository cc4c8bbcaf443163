import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect } from 'chai';
import { authorityCertificate, nodeCertificate } from '../../../src/keys/certificate.js';
import { joinWords } from '../../../src/process/shell-words.js';
import { newKey } from '../../keys/support.js';
import { paxosd, runToEnd } from '../../support/process.js';
import { run, runWith, useSandbox, type Outcome } from '../support.js';

describe('paxosd post', () => {
  const { path } = useSandbox();
  let server: Server;
  let url: string;

  /** The server echoes the request, with the status code given in the path. */
  before(async () => {
    server = createServer((request, response) => {
      void text(request).then((body) => {
        const { 'idempotency-key': key = 'no key', authorization = 'nobody' } = request.headers;
        response.writeHead(Number(request.url?.slice(1))).end(`${String(key)}, ${authorization}: ${body}`);
      });
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  });

  after(() => server.close());

  function send(value: string, ...args: string[]): Promise<Outcome> {
    const line = `printf %s ${joinWords([value])} | ${joinWords(paxosd('post', ...args))}`;
    return runToEnd(['sh', '-c', line], { env: { PAXOS_CALL: '5.2.3af4868b88fae430' } });
  }

  it('posts standard input, prints the response and maps the status to an exit code', async () => {
    await writeFile(path('pay.headers'), 'Authorization: ann\n');
    const [done, refused, again] = await Promise.all([
      send('17', `${url}/201`, '--headers', path('pay.headers')),
      send('18', `${url}/402`),
      send('19', `${url}/503`),
    ]);
    expect(done).to.include({ code: 0, stdout: '5.2.3af4868b88fae430, ann: 17', stderr: '' });
    expect(refused).to.include({ code: 65, stdout: '5.2.3af4868b88fae430, nobody: 18' });
    expect(refused.stderr).to.equal('paxosd: refused: 402 Payment Required\n');
    expect(again).to.include({ code: 1, stdout: '', stderr: 'paxosd: 503 Service Unavailable\n' });
  });

  it('verifies the server certificate even with NODE_TLS_REJECT_UNAUTHORIZED=0', async () => {
    const key = newKey();
    const secure = createTlsServer(nodeCertificate(key, ['127.0.0.1'], Date.now()), (_, response) =>
      response.end(),
    ).listen(0, '127.0.0.1');
    await once(secure, 'listening');
    const to = `https://127.0.0.1:${(secure.address() as AddressInfo).port}/`;
    await writeFile(path('authority.pem'), authorityCertificate(key));
    const [untrusted, trusted] = await Promise.all([
      runWith({ NODE_TLS_REJECT_UNAUTHORIZED: '0' }, 'post', to),
      runWith({ NODE_EXTRA_CA_CERTS: path('authority.pem') }, 'post', to),
    ]);
    expect(untrusted.stderr).to.match(
      /^paxosd: .*certificate.*NODE_EXTRA_CA_CERTS to its certificate file$/m,
    );
    expect([untrusted.code, trusted.code]).to.eql([1, 0]);
    secure.close();
  });

  it('rejects an invalid URL and a URL with credentials', async () => {
    const refusals = {
      'pay.example/charges': 'the target is not an HTTP or HTTPS URL, such as https://pay.example/charges',
      'ftp://127.0.0.1/': 'the target is not an HTTP or HTTPS URL',
      'http://ann:secret@127.0.0.1/': 'credentials in a URL are visible to all users of this machine',
    };
    await Promise.all(
      Object.entries(refusals).map(async ([word, expected]) => {
        const { code, stderr } = await run('post', word);
        expect(stderr).to.include(`paxosd: post: ${expected}`).and.not.include('ann:');
        expect(code).to.equal(2);
      }),
    );
  });
});
