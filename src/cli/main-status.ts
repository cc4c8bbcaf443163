import { addNodeFlags } from './arguments/node-flags.js';
import { commandTree } from './command-tree.js';
import { addDefaultCluster } from './commands/default-cluster.js';
import { addInit } from './commands/init.js';
import { addMembers } from './commands/members.js';
import { addStatus } from './commands/status.js';
import { runCommand } from './run-command.js';

/** Runs `paxosd status` or `members`. Their `--config` needs the flags of `init` and `start`, but not a node's code. */
export function main(): Promise<void> {
  return runCommand(
    commandTree((program) => {
      addInit(program);
      addNodeFlags(program.command('start'), 'start');
      addStatus(program);
      addMembers(program);
      addDefaultCluster(program);
    }),
  );
}
