import { CommanderError } from 'commander';
import { exitProcess } from './terminal/exit.js';
import { Exit } from './terminal/failure.js';
import { printed } from './terminal/print.js';
import { createProgram } from './program.js';
import { exitWithoutTerminal } from './terminal/terminal.js';
import { requireText } from './arguments/encoding.js';

/** Runs what the arguments ask for, and turns every failure into one line and an exit code. */
export async function main(): Promise<void> {
  exitWithoutTerminal();
  try {
    requireText(process.argv);
    await createProgram().parseAsync();
  } catch (error) {
    if (error instanceof CommanderError) process.exitCode = error.exitCode === 0 ? Exit.Ok : Exit.Usage;
    else exitProcess(error);
  }
  await printed().catch(exitProcess);
}
