import { CommanderError, type Command } from 'commander';
import { exitProcess } from './terminal/exit.js';
import { Exit } from './terminal/failure.js';
import { printed } from './terminal/print.js';
import { withImpliedCluster } from './implied-cluster.js';
import { withConfigLine } from './config/config-flag.js';
import { exitWithoutTerminal } from './terminal/terminal.js';
import { requireText } from './arguments/encoding.js';

/** Runs the command and reports any failure as one line and an exit code. */
export async function runCommand(program: Command): Promise<void> {
  exitWithoutTerminal();
  try {
    requireText(process.argv);
    await program.parseAsync(withImpliedCluster(process.argv.slice(2)), { from: 'user' });
  } catch (error) {
    if (error instanceof CommanderError) process.exitCode = error.exitCode === 0 ? Exit.Ok : Exit.Usage;
    else exitProcess(withConfigLine(program, error));
  }
  await printed().catch(exitProcess);
}
