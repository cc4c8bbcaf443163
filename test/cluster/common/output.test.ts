import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect } from 'chai';
import { PROJECT } from '../../support/process.js';

const LINES = 60_000;

/** Writes more lines than may wait, and says on standard output when it is through; then ends, or goes on. */
const WRITER = `
  import { standardError, standardOutput } from './dist/src/cluster/common/output.js';
  for (let i = 0; i < ${LINES}; i++) standardError.write(\`line \${i} \${'x'.repeat(100)}\\n\`);
  standardOutput.write('written');
`;

/** The numbers of the lines, in their order, and how many a gap stands for. */
function linesIn(text: string): { readonly numbers: number[]; readonly missing: number[] } {
  const numbers: number[] = [];
  const missing: number[] = [];
  for (const line of text.split('\n').slice(0, -1)) {
    const gap = /^\((\d+) lines dropped: the reader stalled\)$/.exec(line);
    const whole = /^line (\d+) x{100}$/.exec(line);
    if (gap !== null) missing.push(Number(gap[1]));
    else numbers.push(whole === null ? NaN : Number(whole[1]));
  }
  return { numbers, missing };
}

/** Lets the writer write to a pipe that is read when it is through; returns what was read. */
async function writeUnread(rest: string): Promise<string> {
  const child = spawn(process.execPath, ['--input-type=module', '--eval', WRITER + rest], {
    cwd: PROJECT,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  await once(child.stdout, 'data');
  let text = '';
  child.stderr.setEncoding('utf8').on('data', (part: string) => (text += part));
  await once(child, 'close');
  return text;
}

describe('output that nobody reads', function () {
  this.timeout(30_000);

  it('waits up to a limit; beyond it the oldest lines are dropped, counted, and told when somebody reads', async () => {
    const text = await writeUnread('setTimeout(() => undefined, 1_000);');
    const { numbers, missing } = linesIn(text);
    expect(missing).to.have.length(1);
    expect(numbers.length + missing[0]!).to.equal(LINES);
    expect(numbers, 'whole lines in their order').to.eql([...numbers].sort((a, b) => a - b));
    expect(numbers.at(-1)).to.equal(LINES - 1);
  });

  it('is written at the end of the process, as long as somebody takes it', async () => {
    const { numbers } = linesIn(await writeUnread('process.exit();'));
    expect(numbers.at(-1)).to.equal(LINES - 1);
  });
});
