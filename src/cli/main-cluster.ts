import { commandTree } from './command-tree.js';
import { addCluster } from './commands/cluster.js';
import { runCommand } from './run-command.js';

/** Runs `paxosd cluster`. As the smallest entry point, it also serves `paxosd --version`. */
export function main(): Promise<void> {
  return runCommand(commandTree(addCluster));
}
