import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { allOf, outlineOf } from '../../src/cli/manual/outline.js';
import { commandsPage } from '../../src/cli/manual/commands-page.js';
import { epilogueOf } from '../../src/cli/manual/epilogue.js';
import { createProgram } from '../../src/cli/program.js';
import { itWith } from '../support/it-with.js';

const run = promisify(execFile);

const PAGE = 'dist/paxosd.1';

const COMMANDS = 'docs/reference/commands.md';

const KVCLIENT = 'dist/clients/typescript/kvclient.js';

describe('the manual page', () => {
  itWith('man')('has every command and flag, and nothing that man warns of', async () => {
    const env = { ...process.env, MANWIDTH: '200', LC_ALL: 'C.UTF-8' };
    const { stdout, stderr } = await run('man', ['--warnings', '--local-file', PAGE], { env });
    expect(stderr).to.equal('');
    const words = stdout.replaceAll(/\s+/g, ' ');
    const commands = allOf(outlineOf(createProgram())).filter(({ path }) => path.at(-1) !== 'help');
    expect(commands.length).to.be.above(20);
    for (const { usage, flags } of commands.slice(1)) {
      expect(words).to.include(usage);
      for (const { names, value } of flags)
        expect(words).to.include([names.join(', '), value].join(' ').trimEnd());
    }
    expect(words).to.include('--tiebreaker [url]');
    // Of the examples too, as they can be pasted.
    expect(words).to.include('paxosd key new cluster.key once per cluster');
  });

  itWith('mandoc')('is one that mandoc takes without a warning', async () => {
    const { stdout } = await run('mandoc', ['-T', 'lint', '-W', 'warning', PAGE]).catch(
      (error: unknown) => error as { stdout: string },
    );
    // The page of a release is the same whenever it is built.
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

  it('says what the commands say', async () => {
    const program = createProgram();
    const { stdout: kvclient } = await run(process.execPath, [KVCLIENT, '--help']);
    const page = commandsPage(outlineOf(program), (path) => epilogueOf(program, path), { kvclient });
    if (process.env['REWRITE'] !== undefined) writeFileSync(COMMANDS, page);
    expect(readFileSync(COMMANDS, 'utf8')).to.equal(page);
  });
});
