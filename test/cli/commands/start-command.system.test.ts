import { expect } from 'chai';
import { takeProgramCommand } from '../../../src/cli/commands/start-command.js';
import { createProgram } from '../../../src/cli/program.js';
import { shellSign, splitWords } from '../../../src/process/shell-words.js';

describe('paxosd start -- COMMAND', () => {
  function parse(...words: string[]): Promise<{ run: string; typed: string[] }> {
    const argv = ['node', 'paxosd', 'start', '--data-dir', 'a', ...words];
    const program = createProgram();
    const start = program.commands.find((command) => command.name() === 'start')!;
    start.configureOutput({ writeErr: () => undefined }).action(() => undefined);
    return program.parseAsync(argv).then(() => {
      const typed = takeProgramCommand(start, argv);
      return { run: start.getOptionValue('run') as string, typed };
    });
  }

  it('passes every argument to the program literally', async () => {
    const words = ['sh', '-c', 'echo "$A" | tr \'a\' b\nexit', '', '--', '--http', '--version', '>'];
    const { run, typed } = await parse('--', ...words);
    expect(splitWords(run)).to.eql(words);
    expect(shellSign(run)).to.equal(undefined);
    expect(typed).to.eql(['--data-dir', 'a', '--run', run]);
  });

  it('rejects an unquoted value and a second command', async () => {
    expect(await parse('--app', 'python3', 'jobs.py').catch(String)).to.include('too many arguments');
    expect(await parse('--run', 'a', '--', 'b').catch(String)).to.include('cannot be combined');
  });
});
