import { expect } from 'chai';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { itIfEvery } from '../faults/support/mode.js';
import { PROJECT } from '../support/project.js';
import { FakeNode } from './fake-node.js';
import { buildJavaExample } from './java.js';
import { describeLanguage, LANGUAGES } from './languages.js';
import { BUILD_TIMEOUT_MS } from './native.js';
import { RunningProgram } from './programs.js';

/**
 * The command of an application whose read handler fails for the value `bad`, by language. Go and Rust test this
 * in their own suites.
 */
const COMMANDS: Record<string, (directory: string) => [string, ...string[]]> = {
  typescript: () => [
    process.execPath,
    '--input-type=module',
    '-e',
    `import { runApp } from '${PROJECT}dist/clients/typescript/app.js';
    const read = async (key) => { if (key === 'bad') throw new Error('no such key'); return 'found\\n'; };
    await runApp(() => 'written', { read });`,
  ],
  python: () => [
    'python3',
    '-B',
    '-c',
    `import sys; sys.path.insert(0, "${PROJECT}clients/python"); from paxosd_client import run_app
run_app(lambda value, request: "written", read=lambda key, request: {"good": "found\\n"}[key])`,
  ],
  shell: () => [
    'bash',
    '-c',
    `set -eu; source '${PROJECT}clients/shell/paxosd.sh'
    handle() { paxosd_answer=written; }
    find_key() { [[ $1 != bad ]] || exit 7; paxosd_answer=$'found\\n'; }
    paxosd_run_app handle --read find_key --`,
  ],
  java: (directory) =>
    buildJavaExample(
      `public class Reader { public static void main(String[] args) {
        paxosd.Application.of((value, request) -> "written")
            .reads((key, request) -> java.util.Map.of("good", "found\\n").get(key).toString()).run(args);
      } }`,
      directory,
    ),
};

describe('an exception in a read handler', function () {
  this.timeout(BUILD_TIMEOUT_MS);
  let directory = '';
  before(() => (directory = mkdtempSync(join(tmpdir(), 'paxosd-read-'))));
  after(() => rmSync(directory, { recursive: true }));

  for (const [name, commandIn] of Object.entries(COMMANDS)) {
    const language = LANGUAGES.find((one) => one.name.toLowerCase() === name)!;
    describeLanguage(language, () => {
      (name === 'java' ? itIfEvery : it)('fails only that read', async () => {
        const command = commandIn(directory);
        const node = await FakeNode.start();
        const env = { PAXOS_ADDR: '127.0.0.1', PAXOS_PORT: String(node.port) };
        const program = new RunningProgram({ ...language, command: () => command }, 'kvapp', [], env);
        try {
          const connection = await node.accept();
          for (let hellos = 0; hellos < 2; hellos++) await connection.hear();
          for (const [value, read, response] of [
            ['bad', true, 'error: the read handler failed'],
            ['good', true, 'found\n'],
            ['bad', false, 'written'],
          ] as const) {
            connection.say({ type: 12, request: { id: 1, no: 1 }, entry: 5, value, ...(read && { read }) });
            expect(await connection.hear()).to.include({ value: response });
          }
          connection.end();
          const { code, stderr } = await program.ended();
          expect(code).to.equal(0);
          expect(stderr).to.include('the read handler failed');
        } finally {
          program.kill();
          await node.stop();
        }
      });
    });
  }
});
