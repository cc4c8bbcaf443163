import { chmodSync, mkdirSync, readFileSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { dirname } from 'node:path';
import { once } from 'node:events';
import { expect } from 'chai';
import { newKeyLine } from '../../../src/keys/cluster-key.js';
import { itSlow, some } from '../../support/depth.js';
import { TestCredentials } from '../../support/credentials.js';
import { FakeLeader } from './fake-leader.js';
import { FakeNode, STEP_TIMEOUT_MS } from './fake-node.js';
import { describeLanguage, itOf, JAVA, LANGUAGES, TYPESCRIPT } from './languages.js';
import { languageWithBindMount } from './bind-mount.js';
import { Driver, RunningProgram } from './programs.js';

const PUT = { type: 7, request: { id: 65_537, no: 1, value: '{"op":"put","key":"k","value":"v"}' } };
const GET = { type: 7, request: { no: 1, value: '{"op":"get","key":"k"}' }, read: true };
const RESPONSE = '{"ok":true,"value":"v"}';

/** The error that a node with a cluster key returns to an unauthenticated client. */
const TOKEN_REQUIRED =
  'not-allowed: this node requires a token: {"type":11,"token":"pxt1…"}; "paxosd key client" creates one';

/** The system CA bundle on Debian. */
const BUNDLE = '/etc/ssl/certs/ca-certificates.crt';

/** Newer releases of OpenSSL print this line despite `-quiet`. */
const VERBOSE_OPENSSL = `#!/bin/sh
[ "$1" != s_client ] || echo 'Connecting to 127.0.0.1' >&2
PATH=\${PATH#*:}
exec openssl "$@"
`;

describe('clients of a cluster with a key', () => {
  for (const language of some(3, LANGUAGES)) {
    describeLanguage(language, () => {
      const { warm_up = 1 } = language;
      const itIfFirst = language === TYPESCRIPT ? it : itSlow;
      let lock: TestCredentials;
      let path: string;
      let cleanups: (() => unknown)[] = [];

      before(() => {
        lock = new TestCredentials();
        const openssl = lock.write('openssl', VERBOSE_OPENSSL);
        chmodSync(openssl, 0o755);
        path = `${dirname(openssl)}:${process.env['PATH']}`;
      });
      afterEach(async () => {
        for (const end of cleanups.reverse()) await end();
        cleanups = [];
      });
      after(() => lock.remove());

      const start = async (key?: TestCredentials): Promise<FakeNode> => {
        const node = await FakeNode.start(key);
        cleanups.push(() => node.stop());
        return node;
      };
      const run = (...args: readonly (string | number)[]): RunningProgram => {
        const program = new RunningProgram(language, 'kvclient', args.map(String), { PATH: path });
        cleanups.push(() => program.kill());
        return program;
      };
      /** Runs a kvclient that must fail, and returns its exit code and error output. */
      const fail = async (...args: readonly (string | number)[]): Promise<string> => {
        const { code, stdout, stderr } = await run(...args).ended();
        expect(stdout).to.equal('');
        expect(stderr).to.not.match(/px[kt]1\.[a-z0-9]/);
        return `${code}: ${stderr}`;
      };
      /**
       * Like `fail`, for a client that retries until its timeout. The timeout grows until `reason` is
       * reported.
       */
      const failInTime = async (reason: RegExp, ...args: readonly (string | number)[]): Promise<void> => {
        let end = '';
        for (let time_ms = 400 * warm_up; time_ms < STEP_TIMEOUT_MS && !reason.test(end); time_ms *= 4) {
          end = await fail('--timeout-ms', time_ms, ...args);
        }
        expect(end).to.match(reason);
      };

      itIfFirst('reject an unusable credentials file with the remedy', async () => {
        const good = lock.file('write');
        const { port } = await start();
        const text = `token ${lock.token('write')}\n`;
        mkdirSync(lock.path('folder'), { recursive: true });
        const files: readonly (readonly [string, string])[] = [
          [lock.path('absent'), 'no such file'],
          [lock.path('folder'), 'is not a file'],
          [lock.write('open', text, 0o644), 'run: chmod o= '],
          [lock.write('key', newKeyLine()), 'contains a cluster key'],
          [lock.write('cut', text), 'is truncated'],
          [
            lock.write('torn', `${text}-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n`),
            'are invalid; copy the file again',
          ],
          [lock.token('write'), 'pass the file that contains it'],
        ];
        for (const [file, advice] of files) {
          expect(await fail('--as', file, port, 'get', 'k'), file)
            .to.match(/^2: /)
            .and.include(advice);
        }
        expect(await fail('--as', good, lock.token('write'), 'get', 'k')).to.match(/^2: .*is not a server/s);
      });

      it('send nothing to a node of another cluster', async () => {
        const other = new TestCredentials();
        cleanups.push(() => other.remove());
        const node = await start(other);
        const received: unknown[] = [];
        node.onConnection = (connection) =>
          void connection.receive().then(
            (line) => received.push(line),
            () => 0,
          );
        const reason = /^5: .*certificate does not match.* another cluster/s;
        await failInTime(reason, '--as', lock.file('write'), node.port, 'put', 'k', 'v');
        expect(received).to.deep.equal([]);
      });

      it('report a node without a key, and send it no plaintext', async () => {
        const bytes: Buffer[] = [];
        const server = createServer((socket) => {
          socket.on('error', () => undefined).on('data', (chunk: Buffer) => bytes.push(chunk));
          socket.once('data', () => {
            socket.end('{"type":16,"error":"malformed: not JSON"}\n');
            server.emit('visited');
          });
        });
        server.listen(0, '127.0.0.1');
        await once(server, 'listening');
        cleanups.push(() => server.close());
        const { port } = server.address() as AddressInfo;
        const file = lock.file('write');
        await failInTime(/^5: .*the node has no key/s, '--as', file, port, 'put', 'k', 'v');
        // The same applies to the target of a redirect.
        const node = await start(lock);
        node.onConnection = (connection) =>
          connection.send({ type: 9, leaderaddress: '127.0.0.1', leaderport: `${port}` });
        bytes.length = 0;
        const program = run('--as', file, node.port, 'put', 'k', 'v');
        // The client reconnects until it is killed.
        for (let visits = 0; visits < 2; visits++) await once(server, 'visited');
        program.kill();
        expect(bytes[0]![0]).to.equal(0x16);
        expect(Buffer.concat(bytes).toString('latin1')).to.not.include('pxt1');
      });

      it('fail immediately when a token is required or has been revoked', async () => {
        const plain = await start();
        plain.onConnection = (connection) => connection.send({ type: 16, error: TOKEN_REQUIRED });
        expect(await fail(plain.port, 'put', 'k', 'v'))
          .to.match(/^3: /)
          .and.include('specify a client file');
        const node = await start(lock);
        const error = 'not-allowed: the token of "write" was revoked';
        node.onConnection = (connection) => connection.send({ type: 16, error });
        const end = await fail('--as', lock.file('write'), node.port, 'put', 'k', 'v');
        expect(end).to.match(/^3: /).and.include('was revoked').and.not.include('specify a client file');
      });

      itIfFirst(
        'verify nodes against the CA and name in the credentials file, or the system CAs',
        async () => {
          const company = new TestCredentials();
          cleanups.push(() => company.remove());
          const node = await start(company);
          const [, ca = ''] = /^token .*\n([^]*)/.exec(readFileSync(company.file('read'), 'utf8')) ?? [];
          const trusted = { SSL_CERT_FILE: company.write('ca', ca) };
          const token = `token ${company.token('read')}\n`;
          const named = company.write('named', `${token}name localhost\n${ca}`);
          const any = company.write('any', `${token}name localhost\n`);
          // Simulates a CA installed in the system bundle, which these runtimes do not read by default.
          const installed = languageWithBindMount(company.path('ca'), BUNDLE, language);
          const can_install = installed.missing === undefined && [TYPESCRIPT, JAVA].includes(language);
          for (const [file, env, own] of [
            [named, {}, language],
            [any, trusted, language],
            ...(can_install ? [[any, {}, installed] as const] : []),
          ] as const) {
            const program = new RunningProgram(
              own,
              'kvclient',
              ['--as', file, `${node.port}`, 'get', 'k'],
              env,
            );
            cleanups.push(() => program.kill());
            const connection = await node.accept();
            const { request } = (await connection.receive()) as typeof GET;
            connection.send({ type: 8, request: { no: request.no }, value: RESPONSE, read: true });
            expect(await program.ended()).to.deep.equal({ code: 0, stdout: 'v\n', stderr: '' });
          }
          const other = company.write('other', `${token}name db.example\n${ca}`);
          const reason =
            /^5: .*the node has no certificate for (localhost|db\.example) from a CA.*--tls-cert/s;
          for (const file of [any, other]) await failInTime(reason, '--as', file, node.port, 'get', 'k');
        },
      );

      it('with the read role read without a session from the first node that responds', async () => {
        const [first, second] = [await start(lock), await start(lock)];
        first.onConnection = (connection) => connection.send({ type: 16, error: 'no-leader: for now' });
        const program = run('--as', lock.file('read'), `${first.port},${second.port}`, 'get', 'k');
        const connection = await second.accept();
        const { request, ...rest } = (await connection.receive()) as typeof GET;
        expect({ ...rest, request: { ...request, no: 1 } }).to.deep.equal(GET);
        expect(connection.token).to.equal(lock.token('read'));
        connection.send({ type: 8, request: { no: request.no }, value: RESPONSE, read: true });
        expect(await program.ended()).to.deep.equal({ code: 0, stdout: 'v\n', stderr: '' });
      });

      it('with the read role report the last error of a node that is unresponsive at the timeout', async () => {
        let end = '';
        // On a busy machine, the timeout may expire before the client has read the error. A timeout beyond
        // that of the handshake would rightly report the missing response.
        for (let attempt = 0; attempt < 10 && !end.includes('no-leader'); attempt++) {
          const time_ms = attempt === 0 ? 1000 : 1900;
          const node = await start(lock);
          let visits = 0;
          node.onConnection = (connection) => {
            if (visits++ === 0) connection.send({ type: 16, error: 'no-leader: for now' });
          };
          end = await fail('--timeout-ms', time_ms, '--as', lock.file('read'), node.port, 'get', 'k');
          if (visits < 2) end = '';
        }
        expect(end).to.include('no-leader').and.include('for now').and.not.include('no response');
      });

      it('with the read role report a revoked token', async () => {
        const node = await start(lock);
        node.onConnection = (connection) =>
          connection.send({ type: 16, error: 'not-allowed: the token of "read" was revoked' });
        const end = await fail('--as', lock.file('read'), node.port, 'get', 'k');
        expect(end).to.match(/^3: /).and.include('was revoked');
      });

      it('send the token in ClientApp when they connect as an application, without opening a session', async () => {
        const node = await start(lock);
        const args = ['-paxos_addr=127.0.0.1', `-paxos_port=${node.port}`];
        const program = new RunningProgram(language, 'kvapp', args, { PAXOSD_CLIENT: lock.file('app') });
        cleanups.push(() => program.kill());
        const connection = await node.accept();
        await connection.receive();
        expect(await connection.receive()).to.deep.equal({ type: 13, reads: true, saves: true });
        expect(connection.first).to.equal(13);
        expect(connection.token).to.equal(lock.token('app'));
        connection.send({ type: 12, request: { id: 1, no: 1 }, entry: 1, value: PUT.request.value });
        const request = { id: 1, no: 1 };
        expect(await connection.receive()).to.deep.equal({ type: 14, request, entry: 1, value: RESPONSE });
        connection.drop();
        expect(await program.ended()).to.deep.equal({ code: 0, stdout: '', stderr: '' });
      });

      describe('that are long-lived', () => {
        let driver: Driver;
        let file: string;

        before(() => {
          file = lock.file('write', 'long');
          driver = new Driver(language, { PAXOSD_CLIENT: file });
        });
        after(async () => {
          expect(await driver.end()).to.equal(0);
          expect(driver.output).to.not.include('pxt1');
        });

        const send = (client: string, value: string): Promise<Record<string, unknown>> => {
          driver.send({ do: 'request', client, call: `${client} ${value}`, value });
          return driver.result(`${client} ${value}`);
        };

        itOf(language, 'all fail over when the leader dies', async () => {
          const leader = await FakeLeader.start(1, 0, lock);
          cleanups.push(() => leader.stop());
          const clients = Array.from({ length: 50 / warm_up }, (_, i) => `client ${i}`);
          for (const client of clients) {
            driver.send({ do: 'open', client, servers: leader.servers.join(',') });
          }
          const all = (value: string): Promise<unknown[]> =>
            Promise.all(clients.map(async (client) => (await send(client, `${value} ${client}`))['answer']));
          const expected = (value: string): string[] =>
            clients.map((client) => `answer to ${value} ${client}`);
          expect(await all('one')).to.deep.equal(expected('one'));
          await leader.killLeader();
          expect(await all('two')).to.deep.equal(expected('two'));
          expect(new Set(leader.log).size)
            .to.equal(leader.log.length)
            .and.to.equal(2 * clients.length);
          for (const client of clients) driver.send({ do: 'close', client, call: `end of ${client}` });
          await Promise.all(clients.map((client) => driver.result(`end of ${client}`)));
        });

        it('reload a changed credentials file, and keep the previous token while the file is invalid', async () => {
          const node = await start(lock);
          const client = 'renewed';
          driver.send({ do: 'open', client, servers: `127.0.0.1:${node.port}` });
          const tokens: unknown[] = [];
          const first = lock.token('long');
          const serve = async (value: string): Promise<void> => {
            const response = send(client, value);
            const connection = await node.accept();
            await connection.receive();
            tokens.push(connection.token);
            connection.send({ type: 10, request: { id: 65_537, no: 1 } });
            const { request } = (await connection.receive()) as typeof PUT;
            connection.send({ type: 8, request, value: 'done' });
            expect((await response)['answer']).to.equal('done');
            connection.drop();
          };
          await serve('one');
          lock.write('long.client', 'half of it');
          await serve('two');
          lock.file('write', 'longer');
          lock.copy('longer', 'long');
          await serve('three');
          expect(tokens).to.deep.equal([first, first, lock.token('longer')]);
          driver.send({ do: 'close', client, call: `end of ${client}` });
          await driver.result(`end of ${client}`);
        });
      });
    });
  }
});
