import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { PYTHON } from '../clients/languages.js';
import { itUnless } from '../../support/skipping.js';
import { codeBlocks, readText, section, tableRows } from './markdown.js';

const run = promisify(execFile);
const readme = readText('README.md');

describe('README.md', () => {
  const withPython = itUnless(PYTHON.missing);
  withPython('shows an application in at most twenty lines that responds correctly', async () => {
    const [app = ''] = codeBlocks(readme, 'python');
    expect(app.split('\n').filter((line) => line.trim() !== '')).to.have.length.within(5, 20);
    const directory = await mkdtemp(join(tmpdir(), 'paxosd-readme-'));
    try {
      await writeFile(join(directory, 'jobs.py'), app);
      const script = `
import jobs
def answer(value):
    try: return jobs.handle(value, None)
    except jobs.AppError as error: return "refused: %s" % error
for value in ["add a b", "add c", "take", "take", "take", "", "add"]: print(answer(value))
`;
      const PYTHONPATH = `${resolve('clients/python')}:${directory}`;
      const { stdout } = await run('python3', ['-B', '-c', script], { env: { ...process.env, PYTHONPATH } });
      const refusal = 'refused: usage: add JOB, or take';
      expect(stdout.trimEnd().split('\n')).to.deep.equal([
        '1 waiting',
        '2 waiting',
        'a b',
        'c',
        'refused: nothing to do',
        refusal,
        refusal,
      ]);
    } finally {
      await rm(directory, { recursive: true });
    }
  });

  it('repeats figures of the performance page', () => {
    const page = readText('docs/design/performance.md');
    // The README omits the ranges and the CPU column.
    const measured = tableRows(section(page, '### Comparison with other systems')).map((row) =>
      row.slice(0, -1).map((cell) => cell.replace(/ \(.*\)$/, '')),
    );
    const quoted = tableRows(readme).filter(([load = '']) => /^(write|read), /.test(load));
    expect(quoted).to.have.length(3);
    expect(measured).to.include.deep.members(quoted);
  });
});
