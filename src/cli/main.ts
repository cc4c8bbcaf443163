import { CommanderError } from 'commander';
import { exitProcess } from './terminal/exit.js';
import { Exit } from './terminal/failure.js';
import { printed } from './terminal/print.js';
import { createProgram } from './program.js';
import { exitWithoutTerminal } from './terminal/terminal.js';
import { requireText } from './arguments/encoding.js';

/** Runs the command and reports any failure as one line and an exit code. */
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
