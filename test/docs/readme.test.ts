import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { PYTHON } from '../clients/languages.js';
import { codeBlocks, readText, section, tableRows } from './markdown.js';

const run = promisify(execFile);
const readme = readText('README.md');

describe('README.md', () => {
  const withPython = PYTHON.missing === undefined ? it : it.skip;
  const missing = PYTHON.missing === undefined ? '' : ` (${PYTHON.missing})`;
  withPython(`shows an application in at most twenty lines that answers as it should${missing}`, async () => {
    const [app = ''] = codeBlocks(readme, 'python');
    expect(app.split('\n').filter((line) => line.trim() !== '')).to.have.length.within(5, 20);
    const folder = await mkdtemp(join(tmpdir(), 'paxosd-readme-'));
    try {
      await writeFile(join(folder, 'jobs.py'), app);
      const ask = `
import jobs
def answer(value):
    try: return jobs.handle(value, None)
    except jobs.AppError as error: return "refused: %s" % error
for value in ["add a b", "add c", "take", "take", "take", "", "add"]: print(answer(value))
`;
      const PYTHONPATH = `${resolve('clients/python')}:${folder}`;
      const { stdout } = await run('python3', ['-B', '-c', ask], { env: { ...process.env, PYTHONPATH } });
      const refusal = 'refused: say: add JOB, or take';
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
      await rm(folder, { recursive: true });
    }
  });

  it('repeats the figures of the table beside other systems', () => {
    const table = tableRows(section(readText('docs/explanation/performance.md'), '### Beside other systems'));
    const figures = (load: string, clients: string): string[] => {
      const [, , answers = '', , , ratio = ''] = table.find(([a, b]) => a === load && b === clients) ?? [];
      const rounded = Number(Number(answers.replace(',', '')).toPrecision(2)).toLocaleString('en');
      return [rounded, Number(ratio) < 1 ? ratio : Number(ratio).toFixed(1)];
    };
    const [writes, write_ratio] = figures('write, 64 bytes', '10 × 50');
    const [reads, read_ratio] = figures('read, 64 bytes', '10 × 50');
    const [lone, lone_ratio] = figures('write, 64 bytes', '1 × 1');
    const text = readme.replaceAll(/\s+/g, ' ');
    expect(text).to.include(
      `${writes} writes and ${reads} reads a second, ${write_ratio} and ${read_ratio} times`,
    );
    expect(text).to.include(`A single client gets ${lone} writes, ${lone_ratio} times`);
  });
});
