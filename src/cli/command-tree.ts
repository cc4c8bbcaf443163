import { Command } from 'commander';
import { standardError } from '../common/output.js';
import { withoutSecrets } from '../common/secrets.js';
import { VERSION } from '../common/version.js';
import { addPathChecks } from './arguments/literal-paths.js';
import { addConfigFlags } from './config/config-flag.js';
import { groupHelp } from './manual/groups.js';
import { deferRequiredOptions } from './required-options.js';
import { print } from './terminal/print.js';

const EXAMPLES = `
Examples:
  paxosd --app kvapp                                           run a local cluster; short for "paxosd cluster"
  paxosd status 8001 8002 8003                                 show its health
  paxosd init --listen 127.0.0.1:7001 --data-dir data/single   create a data directory
  paxosd start --data-dir data/single --app kvapp              run one node

Run "paxosd COMMAND --help" for the options of a command.`;

/**
 * Builds a tree of the commands that `addCommands` defines. On a usage error, parsing prints the message and
 * throws a CommanderError.
 */
export function commandTree(addCommands: (program: Command) => void): Command {
  const program = new Command('paxosd')
    .description(
      'Replicate a deterministic application or an unmodified program with Multi-Paxos and automatic failover.',
    )
    .version(VERSION, '-V, --version', 'print the version')
    .helpOption('-h, --help', 'show help')
    .helpCommand('help [command]', 'show help for a command')
    .configureOutput({
      writeOut: print,
      writeErr: (text) => standardError.write(text),
      outputError: (text, write) => write(withoutSecrets(text.replace(/^error: /, 'paxosd: '))),
    })
    .showHelpAfterError('(run "paxosd --help" or "paxosd COMMAND --help" for usage)')
    .exitOverride()
    .addHelpText('after', EXAMPLES);
  addCommands(program);
  addConfigFlags(program);
  groupHelp(program);
  for (const command of program.commands) [command, ...command.commands].forEach(deferRequiredOptions);
  addPathChecks(program);
  return program;
}
