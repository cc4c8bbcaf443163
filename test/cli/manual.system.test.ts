import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { allOf, outlineOf } from '../../src/cli/manual/outline.js';
import { epilogueOf } from '../../src/cli/manual/epilogue.js';
import { createProgram } from '../../src/cli/program.js';
import { itWith } from '../support/it-with.js';
import { commandsPage } from './commands-page.js';

const run = promisify(execFile);

const PAGE = 'dist/paxosd.1';

const COMMANDS = 'docs/appendix/commands.md';

const KVCLIENT = 'dist/clients/typescript/kvclient.js';

describe('the manual page', () => {
  itWith('man')('lists every command and flag, and renders without warnings', async () => {
    const env = { ...process.env, MANWIDTH: '200', LC_ALL: 'C.UTF-8' };
    const { stdout, stderr } = await run('man', ['--warnings', '--local-file', PAGE], { env });
    expect(stderr).to.equal('');
    const text = stdout.replaceAll(/\s+/g, ' ');
    const commands = allOf(outlineOf(createProgram())).filter(({ path }) => path.at(-1) !== 'help');
    expect(commands.length).to.be.above(20);
    for (const { usage, flags } of commands.slice(1)) {
      expect(text).to.include(usage);
      for (const { names, value } of flags) {
        expect(text).to.include([names.join(', '), value].join(' ').trimEnd());
      }
    }
    expect(text).to.include('--tiebreaker [url]');
    // The examples are included too, in a form that can be pasted.
    expect(text).to.include('paxosd key new cluster.key once per cluster');
  });

  itWith('mandoc')('passes the mandoc lint without warnings', async () => {
    const { stdout } = await run('mandoc', ['-T', 'lint', '-W', 'warning', PAGE]).catch(
      (error: unknown) => error as { stdout: string },
    );
    // The page has no date, so that builds are reproducible.
    const warnings = stdout.split('\n').filter((line) => line !== '' && !line.includes('missing date'));
    expect(warnings).to.deep.equal([]);
  });
});

describe(COMMANDS, () => {
  it('refers to the node flags only for start and cluster, and lists all flags of init', () => {
    const sections = commandsPage(outlineOf(createProgram()), () => '', {}).split('\n## paxosd ');
    const referring = sections.filter((text) => text.includes('accepts the [node flags]'));
    expect(referring.map((text) => text.split('\n', 1)[0])).to.have.members(['start', 'cluster']);
    expect(sections.find((text) => text.startsWith('init\n')))
      .to.include('| `--insecure` |')
      .and.include('| `--config <file>` |');
  });

  it('matches the help of the commands', async () => {
    const program = createProgram();
    const { stdout: kvclient } = await run(process.execPath, [KVCLIENT, '--help']);
    const page = commandsPage(outlineOf(program), (path) => epilogueOf(program, path), { kvclient });
    if (process.env['REWRITE'] !== undefined) writeFileSync(COMMANDS, page);
    expect(readFileSync(COMMANDS, 'utf8')).to.equal(page);
  });
});
