import { commandTree } from './command-tree.js';
import { addInit } from './commands/init.js';
import { addStart } from './commands/start.js';
import { runCommand } from './run-command.js';

/** Runs `paxosd start`. Its configuration file may also have the settings of `init`. */
export function main(): Promise<void> {
  return runCommand(
    commandTree((program) => {
      addInit(program);
      addStart(program);
    }),
  );
}
