import { expect } from 'chai';
import { MAX_VALUE_COST } from '../../../clients/typescript/index.js';
import { DEFAULT_LISTENER_LIMITS } from '../../../src/net/clients/listener-options.js';
import { some } from '../../support/depth.js';
import { FakeNode } from './fake-node.js';
import { describeLanguage, LANGUAGES, type Language } from './languages.js';
import { RunningProgram } from './programs.js';

const DEFAULT_LIMIT = DEFAULT_LISTENER_LIMITS.max_line_bytes;

/** The part of the line that an SDK reserves for the other fields of a response. */
const RESERVED = 512;

const errorFor = (limit: number): string =>
  `error: one response can have at most 256 alarms and calls, of ${limit - RESERVED} bytes together with its value`;

/** Sends the values to `driver later-app` with PAXOS_MAX_LINE_BYTES set to `limit`, and returns its output. */
async function run(
  language: Language,
  limit: number | string | undefined,
  ...values: readonly string[]
): Promise<{ lines: string[]; stderr: string }> {
  const node = await FakeNode.start();
  const program = new RunningProgram(language, 'driver', ['later-app'], {
    PAXOS_ADDR: '127.0.0.1',
    PAXOS_PORT: String(node.port),
    PAXOS_MAX_LINE_BYTES: limit?.toString(),
  });
  try {
    const connection = await node.accept();
    for (let hellos = 0; hellos < 2; hellos++) await connection.receive();
    const lines: string[] = [];
    for (const value of values) {
      connection.send({ type: 12, request: { id: 1, no: 1 }, entry: 5, value, time_ms: 1000 });
      lines.push(await connection.nextLine());
    }
    connection.end();
    const { code, stderr } = await program.ended();
    expect(code).to.equal(0);
    return { lines, stderr };
  } finally {
    program.kill();
    await node.stop();
  }
}

/** Returns the value of a response and the number of its alarms and calls. */
function summary(line: string): [string, number] {
  const { value, later = [], call = [] } = JSON.parse(line) as { value: string; later?: []; call?: [] };
  return [value, later.length + call.length];
}

/** Each alarm takes 65,429 bytes, so 20 of them are just below the default limit. */
const LARGE = `many${'€'.repeat(21_800)}`;

describe('the limit on the alarms and calls of one response', () => {
  for (const language of some(2, LANGUAGES)) {
    describeLanguage(language, () => {
      it('fails only that request, and retains the actions that fit into the default line limit', async () => {
        const { lines, stderr } = await run(language, undefined, 'many', LARGE, 'a');
        expect(lines.map(summary)).to.eql([
          [errorFor(DEFAULT_LIMIT), 256],
          [errorFor(DEFAULT_LIMIT), 20],
          ['1.1@5 a at 1000', 4],
        ]);
        expect(Buffer.byteLength(lines[1]!)).to.be.within(1_300_000, DEFAULT_LIMIT);
        expect(stderr).to.include('the handler stopped at entry 5');
      });

      it('raises for a value that the node would reject, although it fits into the line', async () => {
        // Each of these characters counts 6, 12, 6, 2 and 1.
        const mixed = 'é😀<"x'.repeat(1_000);
        const largest = mixed + '<'.repeat(170_000) + 'x'.repeat(MAX_VALUE_COST - 27_000 - 6 * 170_000);
        const { lines } = await run(language, 20_000_000, largest, `${largest}x`);
        expect(summary(lines[0]!)[1]).to.equal(4);
        expect(summary(lines[1]!)).to.eql([
          `error: the value of an alarm or call can have a size of at most ${MAX_VALUE_COST}`,
          0,
        ]);
      });

      it('retains the actions, and replaces a returned value that does not fit beside them', async () => {
        // Three of the actions and the returned value each contain this text.
        const { lines } = await run(language, 50_000, 'x'.repeat(14_000));
        expect(lines.map(summary)).to.eql([[errorFor(50_000), 4]]);
        expect(Buffer.byteLength(lines[0]!)).to.be.below(50_000);
      });

      it('follows a raised PAXOS_MAX_LINE_BYTES', async () => {
        const { lines } = await run(language, 1_400_000, LARGE);
        expect(lines.map(summary)).to.eql([[errorFor(1_400_000), 21]]);
      });

      it('ignores a PAXOS_MAX_LINE_BYTES that is not a positive integer', async () => {
        for (const invalid of ['', '0', '-5', '2e3', '2000 bytes']) {
          const { lines } = await run(language, invalid, 'many');
          expect(lines.map(summary), invalid).to.eql([[errorFor(DEFAULT_LIMIT), 256]]);
        }
      });

      it('counts the bytes that the actions take on the wire', async () => {
        // Encoders differ in how they escape these characters, and omit empty values and zero times.
        for (const value of ['<&>\u2028€😀"/\n', '']) {
          const { lines } = await run(language, undefined, value);
          const lists = [...lines[0]!.matchAll(/"(?:later|call)":\[([^\]]*\])/g)];
          const bytes = Buffer.byteLength(lists.map((list) => list[1]).join(''));
          const limit = RESERVED + bytes;
          const summaryAt = async (max: number) => (await run(language, max, value)).lines.map(summary);
          expect((await run(language, limit + 100, value)).lines).to.eql(lines);
          expect(await summaryAt(limit)).to.eql([[errorFor(limit), 4]]);
          expect(await summaryAt(limit - 1)).to.eql([[errorFor(limit - 1), 3]]);
        }
      });
    });
  }
});
