import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect } from 'chai';
import { PROJECT } from '../support/process.js';

const LINES = 60_000;

/** A script that writes more lines to standard error than can be buffered, and then signals on standard output. */
const WRITER = `
  import { standardError, standardOutput } from './dist/src/common/output.js';
  for (let i = 0; i < ${LINES}; i++) standardError.write(\`line \${i} \${'x'.repeat(100)}\\n\`);
  standardOutput.write('written');
`;

/** Returns the line numbers in order, and the count in each notice of dropped lines. */
function linesIn(text: string): { readonly numbers: number[]; readonly missing: number[] } {
  const numbers: number[] = [];
  const missing: number[] = [];
  for (const line of text.split('\n').slice(0, -1)) {
    const gap = /^\((\d+) lines dropped: the reader stalled\)$/.exec(line);
    const complete = /^line (\d+) x{100}$/.exec(line);
    if (gap !== null) missing.push(Number(gap[1]));
    else numbers.push(complete === null ? NaN : Number(complete[1]));
  }
  return { numbers, missing };
}

/** Runs the writer with a pipe that is read only after it has finished, and returns the output. */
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

describe('output to a stalled reader', () => {
  it('drops the oldest lines above the buffer limit, and reports their count when the reader resumes', async () => {
    const text = await writeUnread('setTimeout(() => undefined, 1_000);');
    const { numbers, missing } = linesIn(text);
    expect(missing).to.have.length(1);
    expect(numbers.length + missing[0]!).to.equal(LINES);
    expect(numbers, 'complete lines in order').to.eql([...numbers].sort((a, b) => a - b));
    expect(numbers.at(-1)).to.equal(LINES - 1);
  });

  it('is flushed at process exit while the reader makes progress', async () => {
    const { numbers } = linesIn(await writeUnread('process.exit();'));
    expect(numbers.at(-1)).to.equal(LINES - 1);
  });
});
