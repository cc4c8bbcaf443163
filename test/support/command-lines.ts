import { CommanderError, type Command } from 'commander';
import { split } from 'shlex';
import { withImpliedCluster } from '../../src/cli/implied-cluster.js';
import { createProgram } from '../../src/cli/program.js';

/** Sample values for placeholders. */
const FILLED: Readonly<Record<string, string>> = { 'HOST:PORT': '10.0.0.9:7001', MEMBER: '2' };

/** Errors that are acceptable in a fragment, which may omit required arguments. */
const LACKING: ReadonlySet<string> = new Set([
  'commander.missingArgument',
  'commander.optionMissingArgument',
  'commander.missingMandatoryOptionValue',
  'commander.help',
  'commander.helpDisplayed',
]);

/** The command and its arguments, up to any shell syntax outside single quotes. */
const WORDS = /^(?:'[^']*'|.)*?(?=\s(?:[|>;&#)]|2>)|$)/s;

/** Parses a `paxosd` command line without executing it. Returns the usage error, or undefined if it is valid. */
export async function usageErrorOf(line: string, is_complete: boolean): Promise<string | undefined> {
  const program = createProgram();
  for (const command of program.commands) [command, ...command.commands].forEach(disarm);
  disarm(program);
  // Brackets mark optional arguments, and an ellipsis marks omitted ones.
  const words = split(WORDS.exec(line)?.[0] ?? line)
    .slice(1)
    .map((word) => word.replace(/^\[([A-Z:]+)\]$/, '$1').replace(/…$/, ''))
    .map((word) => FILLED[word] ?? word)
    // Configuration files are read while the command line is parsed.
    .map((word, i, all) => (all[i - 1] === '--config' ? 'test/support/minimal-config.yaml' : word))
    .filter((word) => word !== '');
  const is_fragment = !is_complete || line.includes('…');
  try {
    await program.parseAsync(withImpliedCluster(words), { from: 'user' });
    return undefined;
  } catch (error) {
    if (
      error instanceof CommanderError &&
      (error.exitCode === 0 || (is_fragment && LACKING.has(error.code)))
    ) {
      return undefined;
    }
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
