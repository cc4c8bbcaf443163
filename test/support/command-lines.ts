import { CommanderError, type Command } from 'commander';
import { split } from 'shlex';
import { createProgram } from '../../src/cli/program.js';

/** What stands for something that the reader knows. */
const FILLED: Readonly<Record<string, string>> = { 'HOST:PORT': '10.0.0.9:7001', MEMBER: '2' };

/** Of whoever only names a command nobody expects all that it needs. */
const LACKING: ReadonlySet<string> = new Set([
  'commander.missingArgument',
  'commander.optionMissingArgument',
  'commander.missingMandatoryOptionValue',
  'commander.help',
  'commander.helpDisplayed',
]);

/** What a shell would not hand to the command. */
const SHELL = /\s(?:[|>;&#)]|2>).*$/s;

/** Why `paxosd` doesn't take this line, which begins with it; undefined: it does. Nothing is done. */
export async function usageErrorOf(line: string, isComplete: boolean): Promise<string | undefined> {
  const program = createProgram();
  for (const command of program.commands) [command, ...command.commands].forEach(disarm);
  disarm(program);
  // What may be left out stands in brackets, and where more may follow there are dots.
  const words = split(line.replace(SHELL, ''))
    .slice(1)
    .map((word) => word.replace(/^\[([A-Z:]+)\]$/, '$1').replace(/…$/, ''))
    .map((word) => FILLED[word] ?? word)
    // Configuration files are read while the command line is parsed.
    .map((word, i, all) => (all[i - 1] === '--config' ? 'test/support/minimal-config.yaml' : word))
    .filter((word) => word !== '');
  const isFragment = !isComplete || line.includes('…');
  try {
    await program.parseAsync(words, { from: 'user' });
    return undefined;
  } catch (error) {
    if (error instanceof CommanderError && (error.exitCode === 0 || (isFragment && LACKING.has(error.code))))
      return undefined;
    return `${line}: ${error instanceof Error ? error.message : String(error)}`;
  }
}

function disarm(command: Command): void {
  command.configureOutput({
    writeOut: () => undefined,
    writeErr: () => undefined,
    outputError: () => undefined,
  });
  if (command.commands.length === 0) command.action(() => undefined);
}
