/** The limits of the proxy's HTTP mode that have no amount that a row could measure. */
import { expect } from 'chai';
import { promote, readAll, Rig } from '../../keep/proxy/rig.js';
import { itSlow } from '../../support/depth.js';

describe('limits: the proxy in HTTP mode', function () {
  this.timeout(120_000);
  const rig = Rig.forEach();

  /** Sends the text to a primary's proxy, and returns all that it sends until it closes the connection. */
  async function exchange(text: string): Promise<string> {
    const node = await rig.node({ modes: ['http'] });
    promote(node, await rig.httpProgram((_request, response) => response.end('ok')), 1, []);
    const client = rig.client(node);
    client.write(text, 'latin1');
    return (await readAll(client)).text;
  }

  it('announces an idle timeout of 620 s', async () => {
    const head = 'GET / HTTP/1.1\r\nHost: a\r\n';
    expect(await exchange(`${head}\r\n${head}Connection: close\r\n\r\n`)).to.include(
      'Keep-Alive: timeout=620',
    );
  });

  it('does not forward an unsupported request', async () => {
    for (const line of ['PRI * HTTP/2.0', 'CONNECT a:1 HTTP/1.1', 'BREW / HTTP/1.1', 'GET /é HTTP/1.1']) {
      expect(await exchange(`${line}\r\nHost: a\r\n\r\n`), line).to.match(/^(HTTP\/1\.1 [45]|$)/);
    }
  });

  itSlow('waits at least 60 s for the head of a request, and then refuses it', async () => {
    const from_ms = performance.now();
    expect(await exchange('GET / HTTP/1.1\r\nHost: a\r\n')).to.match(/^HTTP\/1\.1 408/);
    expect(performance.now() - from_ms).to.be.at.least(60_000);
  });
});
