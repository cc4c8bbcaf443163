import { expect } from 'chai';
import { DEFAULT_LISTENER_LIMITS } from '../../src/net/clients/listener-options.js';
import { FakeNode } from './fake-node.js';
import { describeLanguage, LANGUAGES } from './languages.js';
import { RunningProgram } from './programs.js';

const ERROR = 'error: one response can have at most 256 alarms and calls, of 1300000 bytes in total';

describe('the limit on the alarms and calls of one response', () => {
  for (const language of LANGUAGES)
    describeLanguage(language, () => {
      it('fails only that request, and retains the actions that were accepted', async () => {
        const node = await FakeNode.start();
        const env = { PAXOS_ADDR: '127.0.0.1', PAXOS_PORT: String(node.port) };
        const program = new RunningProgram(language, 'driver', ['later-app'], env);
        try {
          const connection = await node.accept();
          for (let hellos = 0; hellos < 2; hellos++) await connection.hear();
          const ask = async (value: string): Promise<{ value?: string; later?: unknown[] }> => {
            connection.say({ type: 12, request: { id: 1, no: 1 }, entry: 5, value, time_ms: 1000 });
            return (await connection.hear()) as object;
          };
          const many = await ask('many');
          expect([many.value, many.later?.length]).to.eql([ERROR, 256]);
          // Each alarm takes a little more than 60,000 bytes.
          const large = await ask(`many${'€'.repeat(20_000)}`);
          expect([large.value, large.later?.length]).to.eql([ERROR, 21]);
          expect(Buffer.byteLength(JSON.stringify(large))).to.be.below(
            DEFAULT_LISTENER_LIMITS.max_line_bytes,
          );
          expect((await ask('a')).value).to.equal('1.1@5 a at 1000');
          connection.end();
          const { code, stderr } = await program.ended();
          expect(code).to.equal(0);
          expect(stderr).to.include('the handler stopped at entry 5');
        } finally {
          program.kill();
          await node.stop();
        }
      });
    });
});
