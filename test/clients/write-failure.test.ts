import { expect } from 'chai';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PROJECT } from '../support/project.js';
import { buildJavaExample } from './java.js';
import { describeLanguage, LANGUAGES } from './languages.js';
import { BUILD_TIMEOUT_MS } from './native.js';
import { RunningProgram } from './programs.js';

/** The command of an application whose write handler fails for the value `bad`, by language. */
const COMMANDS: Record<string, (directory: string) => [string, ...string[]]> = {
  typescript: () => [
    process.execPath,
    '--input-type=module',
    '-e',
    `import { runApp } from '${PROJECT}dist/clients/typescript/app.js';
    await runApp((value) => { if (value === 'bad') throw new Error('broken'); return 'written'; });`,
  ],
  python: () => [
    'python3',
    '-B',
    '-c',
    `import sys; sys.path.insert(0, "${PROJECT}clients/python"); from paxosd_client import run_app
run_app(lambda value, request: {"good": "written"}[value])`,
  ],
  java: (directory) =>
    buildJavaExample(
      `public class Writer { public static void main(String[] args) {
        paxosd.Application.of((value, request) -> java.util.Map.of("good", "written").get(value)).run(args);
      } }`,
      directory,
    ),
};

/** Exceeds the socket buffers, so that the write succeeds only if the application drains its input. */
const BACKLOG_BYTES = 16 * 1024 * 1024;

const line = (entry: number, value: string): string =>
  `${JSON.stringify({ type: 12, request: { id: 1, no: entry }, entry, value })}\n`;

describe('an exception in a write handler', function () {
  this.timeout(BUILD_TIMEOUT_MS);
  let directory = '';
  before(() => (directory = mkdtempSync(join(tmpdir(), 'paxosd-write-'))));
  after(() => rmSync(directory, { recursive: true }));

  for (const [name, commandIn] of Object.entries(COMMANDS)) {
    const language = LANGUAGES.find((one) => one.name.toLowerCase() === name)!;
    describeLanguage(language, () => {
      it('delivers the earlier responses and closes the connection without a reset', async () => {
        const command = commandIn(directory);
        const server = createServer().listen(0, '127.0.0.1');
        await once(server, 'listening');
        const env = { PAXOS_ADDR: '127.0.0.1', PAXOS_PORT: String((server.address() as AddressInfo).port) };
        const program = new RunningProgram({ ...language, command: () => command }, 'kvapp', [], env);
        try {
          const [socket] = (await once(server, 'connection')) as [Socket];
          let received = '';
          socket.setEncoding('utf8').on('data', (chunk: string) => (received += chunk));
          const backlog = line(3, 'x'.repeat(1024)).repeat(BACKLOG_BYTES / 1024);
          socket.write(line(1, 'good') + line(2, 'bad') + backlog);
          // Rejects if the connection is reset.
          await once(socket, 'close');
          expect(received).to.include('"written"');
          const { code, stderr } = await program.ended();
          expect(code).to.equal(1);
          expect(stderr).to.include('the handler failed at entry 2');
        } finally {
          program.kill();
          server.close();
        }
      });
    });
  }
});
