import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { some } from '../../support/depth.js';
import { FakeNode, STEP_TIMEOUT_MS } from './fake-node.js';
import { describeLanguage, LANGUAGES, TYPESCRIPT, type Language } from './languages.js';
import { languageWithBindMount } from './bind-mount.js';
import { Driver, RunningProgram } from './programs.js';

/** A host name with two loopback addresses, which resolves only in the programs of these tests. */
const NAME = 'twin.example';
const [FIRST, SECOND] = ['127.0.0.2', '127.0.0.3'];

describe('clients of a host name with two addresses', () => {
  const directory = mkdtempSync(join(tmpdir(), 'paxosd-names-'));
  const hosts = join(directory, 'hosts');
  writeFileSync(hosts, `127.0.0.1 localhost\n${FIRST} ${NAME}\n${SECOND} ${NAME}\n`);
  after(() => rmSync(directory, { recursive: true }));

  const paxosd: Language = {
    ...TYPESCRIPT,
    name: 'paxosd',
    command: () => [process.execPath, 'dist/src/cli/paxosd.js'],
  };
  const commands = languageWithBindMount(hosts, '/etc/hosts', paxosd);
  describeLanguage(commands, () => {
    for (const command of ['status', 'members', 'done']) {
      it(`${command} reports the connection error of both addresses`, async () => {
        const node = await FakeNode.start(undefined, SECOND);
        await node.stop();
        const { stderr } = await new RunningProgram(commands, 'driver', [
          command,
          `${NAME}:${node.port}`,
        ]).ended();
        expect(stderr).to.include(`ECONNREFUSED ${FIRST}:`).and.include(`ECONNREFUSED ${SECOND}:`);
      });
    }
  });

  for (const plain of some(2, LANGUAGES)) {
    const language = languageWithBindMount(hosts, '/etc/hosts', plain);
    describeLanguage(language, () => {
      it('try the second address in parallel when the first accepts but never responds', async () => {
        const node = await FakeNode.start(undefined, SECOND);
        const unresponsive = await listen(FIRST, node.port);
        const driver = new Driver(language);
        try {
          driver.send({ do: 'open', client: 'c', servers: `${NAME}:${node.port}`, beside_ms: 50 });
          driver.send({ do: 'request', client: 'c', call: 'one', value: 'v' });
          const connection = await node.accept();
          await connection.receive();
          connection.send({ type: 10, request: { id: 65_537, no: 1 } });
          await connection.receive();
          connection.send({ type: 8, request: { id: 65_537, no: 1 }, value: 'a' });
          expect(await driver.result('one')).to.include({ answer: 'a' });
          await driver.end();
        } finally {
          await node.stop();
          await unresponsive.stop();
        }
      });

      it('report the connection error of both addresses', async () => {
        const node = await FakeNode.start(undefined, SECOND);
        await node.stop();
        let output = '';
        for (let time_ms = 400; time_ms < STEP_TIMEOUT_MS && !output.includes(SECOND); time_ms *= 4) {
          const args = ['--timeout-ms', `${time_ms}`, `${NAME}:${node.port}`, 'get', 'k'];
          output = (await new RunningProgram(language, 'kvclient', args).ended()).stderr;
        }
        expect(output)
          .to.include(FIRST)
          .and.include(SECOND)
          .and.match(/refused/i);
      });
    });
  }
});

/** Starts a server that accepts connections and never responds. */
async function listen(host: string, port: number): Promise<{ stop: () => Promise<unknown> }> {
  const sockets: Socket[] = [];
  const server: Server = createServer((socket) => sockets.push(socket.on('error', () => undefined)));
  server.listen(port, host);
  await once(server, 'listening');
  return {
    stop: () => {
      for (const socket of sockets) socket.destroy();
      return once(server.close(), 'close');
    },
  };
}
