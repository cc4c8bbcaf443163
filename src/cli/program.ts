import type { Command } from 'commander';
import { commandTree } from './command-tree.js';
import { addBackup } from './commands/backup.js';
import { addBench } from '../../tools/load/cli.js';
import { addCluster } from './commands/cluster.js';
import { addCompletion } from './commands/completion.js';
import { addConfig } from './commands/config.js';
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
import { addPost } from './commands/post.js';
import { addMemberChanges } from './commands/change-members.js';
import { addMembers } from './commands/members.js';
import { addRebuilding } from './commands/rebuild.js';
import { addRecord } from './commands/record.js';
import { addRehearse } from './commands/rehearse.js';
import { addReplay } from '../../tools/replay/cli.js';
import { addSetup } from './setup/command.js';
import { addRestart } from './setup/remote/commands.js';
import { addStart } from './commands/start.js';
import { addAudit } from './commands/audit.js';
import { addStatus } from './commands/status.js';
import { addMoveProgram } from './commands/move-program.js';
import { addTransferLeader } from './commands/transfer-leader.js';

/** Builds the tree of all commands. */
export function createProgram(): Command {
  return commandTree(addAllCommands);
}

function addAllCommands(program: Command): void {
  addInit(program);
  const start = addStart(program);
  addSetup(program, start);
  addRestart(program);
  addCluster(program);
  addStatus(program);
  addMembers(program);
  addAudit(program);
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
}
