import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { expect } from 'chai';
import { useTempDirectory } from '../../support/temp-directory.js';
import { FakeNode } from './fake-node.js';
import { describeLanguage, LANGUAGES, SHELL } from './languages.js';
import { RunningProgram } from './programs.js';

/** Enough writes that the last ones take less than the SDKs' batching delay, even in a cold process. */
const WRITES = 50;

describe('an application with a slow save', () => {
  const directory = useTempDirectory();

  // The shell SDK does not batch its responses.
  for (const language of LANGUAGES.filter((one) => one !== SHELL)) {
    describeLanguage(language, () => {
      it('sends the responses to earlier values before it saves', async () => {
        // Opening a FIFO that has no reader blocks, so this save never ends.
        const save = join(directory(), language.name);
        execFileSync('mkfifo', [save]);
        const node = await FakeNode.start();
        const app = new RunningProgram(language, 'kvapp', [], {
          PAXOS_ADDR: '127.0.0.1',
          PAXOS_PORT: `${node.port}`,
        });
        try {
          const connection = await node.accept();
          expect(await connection.receive()).to.include({ type: 11 });
          expect(await connection.receive()).to.include({ type: 13, saves: true });
          const value = '{"op":"put","key":"k","value":"v"}';
          const entries = Array.from({ length: WRITES }, (_, i) => i + 1);
          const writes = entries.map((entry) => ({ type: 12, request: { id: 1, no: entry }, entry, value }));
          const messages = [...writes, { type: 12, entry: WRITES + 1, save }];
          connection.write(messages.map((message) => `${JSON.stringify(message)}\n`).join(''));
          for (const entry of entries) expect(await connection.receive()).to.include({ type: 14, entry });
        } finally {
          app.kill();
          await app.ended();
          await node.stop();
        }
      });
    });
  }
});
