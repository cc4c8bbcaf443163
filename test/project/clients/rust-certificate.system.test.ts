import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { createServer } from 'node:tls';
import { expect } from 'chai';
import { TestCredentials } from '../../support/credentials.js';
import { itWith } from '../../support/it-with.js';
import { describeLanguage } from './languages.js';
import { NATIVE, RUST } from './native.js';
import { RunningProgram } from './programs.js';

/** Creates a self-signed certificate that is marked as a CA, which is the default of `openssl req -x509`. */
function selfSigned(lock: TestCredentials): { cert: string; key: string } {
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=localhost';
  const extensions = '-addext subjectAltName=DNS:localhost -addext basicConstraints=critical,CA:TRUE';
  const [cert, key] = [lock.path('cert'), lock.path('key')];
  const words = [...`${request} ${extensions}`.split(' '), '-out', cert, '-keyout', key];
  execFileSync('openssl', words, { stdio: 'pipe' });
  return { cert: readFileSync(cert, 'utf8'), key: readFileSync(key, 'utf8') };
}

describe('a --tls-cert that is marked as a CA', () => {
  const language = NATIVE.find(({ name }) => name === RUST.name)!;

  describeLanguage(language, () => {
    itWith('openssl')('is rejected with the cause and the remedy', async () => {
      const lock = new TestCredentials();
      const { cert, key } = selfSigned(lock);
      const server = createServer({ cert, key }).listen(0, '127.0.0.1');
      try {
        await once(server, 'listening');
        const { port } = server.address() as AddressInfo;
        lock.file('read');
        const file = lock.write('named', `token ${lock.token('read')}\nname localhost\n${cert}`);
        const words = ['--timeout-ms', '2000', '--as', file, String(port), 'get', 'k'];
        const { code, stderr } = await new RunningProgram(language, 'kvclient', words).ended();
        expect(code).to.equal(5);
        expect(stderr).to.include('is marked as a CA').and.include('basicConstraints=CA:FALSE');
      } finally {
        server.close();
        lock.remove();
      }
    });
  });
});
