import type { Command } from 'commander';

/** Returns the help text that follows a command's usage and flags: its examples and notes. */
export function epilogueOf(program: Command, path: readonly string[]): string {
  let command = program;
  for (const name of path) {
    const inner = command.commands.find((each) => each.name() === name);
    if (inner === undefined) throw new Error(`there is no command ${path.join(' ')}`);
    command = inner;
  }
  let output = '';
  command.configureOutput({ writeOut: (text) => (output += text) }).outputHelp();
  return output.slice(command.helpInformation().length);
}
