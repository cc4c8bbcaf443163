import { Argument, type Command } from 'commander';
import { bashCompletion } from '../manual/bash.js';
import { fishCompletion } from '../manual/fish.js';
import { outlineOf, type Outline } from '../manual/outline.js';
import { zshCompletion } from '../manual/zsh.js';
import { print } from '../terminal/print.js';

const EXAMPLES = `
Examples:
  source <(paxosd completion bash)       in the current shell, or in ~/.bashrc
  source <(paxosd completion zsh)        in ~/.zshrc, after compinit
  paxosd completion fish > ~/.config/fish/completions/paxosd.fish

Regenerate a saved script after each upgrade.`;

const SHELLS = { bash: bashCompletion, zsh: zshCompletion, fish: fishCompletion } as const satisfies Readonly<
  Record<string, (program: Outline) => string>
>;

/** `paxosd completion`: prints a shell completion script. */
export function addCompletion(program: Command): void {
  program
    .command('completion')
    .summary('print a shell completion script')
    .description('Print a script that completes paxosd commands, flags and file names.')
    .addArgument(new Argument('<shell>', 'target shell').choices(Object.keys(SHELLS)))
    .addHelpText('after', EXAMPLES)
    .action((shell: keyof typeof SHELLS) => print(SHELLS[shell](outlineOf(program))));
}
