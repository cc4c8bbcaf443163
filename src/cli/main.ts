import { createProgram } from './program.js';
import { runCommand } from './run-command.js';

/** Runs any command. */
export function main(): Promise<void> {
  return runCommand(createProgram());
}
