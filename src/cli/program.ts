import { Command } from 'commander';
import { VERSION } from '../index.js';
import { withoutSecrets } from '../common/secrets.js';
import { standardError } from '../common/output.js';
import { addPathChecks } from './arguments/literal-paths.js';
import { addBackup } from './commands/backup.js';
import { addBench } from '../../tools/load/cli.js';
import { addCluster } from './commands/cluster.js';
import { addCompletion } from './commands/completion.js';
import { addConfig } from './commands/config.js';
import { addConfigFlags } from './config/config-flag.js';
import { addConform } from '../../tools/conform/cli.js';
import { addCopy } from './commands/copy.js';
import { addDefaultCluster } from './commands/default-cluster.js';
import { addDone } from './commands/done.js';
import { addDrill } from './drill/command.js';
import { addEntryCommands } from './commands/entries.js';
import { addExec } from './commands/exec.js';
import { addInit } from './commands/init.js';
import { addJournal } from './commands/journal.js';
import { addKey } from './commands/key.js';
import { addLab } from '../../tools/lab/cli.js';
import { groupHelp } from './manual/groups.js';
import { addPost } from './commands/post.js';
import { deferRequiredOptions } from './required-options.js';
import { print } from './terminal/print.js';
import { addMemberChanges } from './commands/change-members.js';
import { addMembers } from './commands/members.js';
import { addRebuilding } from './commands/rebuild.js';
import { addRecord } from './commands/record.js';
import { addRehearse } from './commands/rehearse.js';
import { addReplay } from '../../tools/replay/cli.js';
import { addSetup } from './setup/command.js';
import { addRestart } from './setup/remote/commands.js';
import { addStart } from './commands/start.js';
import { addStatus } from './commands/status.js';
import { addMoveProgram } from './commands/move-program.js';
import { addTransferLeader } from './commands/transfer-leader.js';

const EXAMPLES = `
Examples:
  paxosd --app kvapp                                           run a local cluster; short for "paxosd cluster"
  paxosd status 8001 8002 8003                                 show its health
  paxosd init --listen 127.0.0.1:7001 --data-dir data/single   create a data directory
  paxosd start --data-dir data/single --app kvapp              run one node

Run "paxosd COMMAND --help" for the options of a command.`;

/** Builds the command tree. On a usage error, parsing prints the message and throws a CommanderError. */
export function createProgram(): Command {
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
  addInit(program);
  const start = addStart(program);
  addSetup(program, start);
  addRestart(program);
  addCluster(program);
  addStatus(program);
  addMembers(program);
  addMemberChanges(program);
  addTransferLeader(program);
  addMoveProgram(program);
  addDrill(program);
  addExec(program);
  addEntryCommands(program);
  addDone(program);
  addJournal(program);
  addBackup(program);
  addRebuilding(program);
  addRehearse(program);
  addCopy(program);
  addPost(program);
  addRecord(program);
  addReplay(program);
  addKey(program);
  addBench(program);
  addConform(program);
  addLab(program);
  addConfig(program, start);
  addCompletion(program);
  addDefaultCluster(program);
  addConfigFlags(program);
  groupHelp(program);
  for (const command of program.commands) [command, ...command.commands].forEach(deferRequiredOptions);
  addPathChecks(program);
  return program;
}
