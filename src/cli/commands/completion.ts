import { Argument, type Command } from 'commander';
import { bashCompletion } from '../manual/bash.js';
import { fishCompletion } from '../manual/fish.js';
import { outlineOf, type Outline } from '../manual/outline.js';
import { zshCompletion } from '../manual/zsh.js';
import { print } from '../terminal/print.js';

const EXAMPLES = `
Examples:
  source <(paxosd completion bash)       now, or for ever in ~/.bashrc
  source <(paxosd completion zsh)        in ~/.zshrc, behind compinit
  paxosd completion fish > ~/.config/fish/completions/paxosd.fish

What it prints holds for this release: ask again after an upgrade.`;

const SHELLS = { bash: bashCompletion, zsh: zshCompletion, fish: fishCompletion } as const satisfies Readonly<
  Record<string, (program: Outline) => string>
>;

/** `paxosd completion`: prints a shell completion script. */
export function addCompletion(program: Command): void {
  program
    .command('completion')
    .summary('complete commands with the Tab key')
    .description('Prints what a shell needs to complete the commands of paxosd, their flags, and files.')
    .addArgument(new Argument('<shell>', 'the shell that is to read it').choices(Object.keys(SHELLS)))
    .addHelpText('after', EXAMPLES)
    .action((shell: keyof typeof SHELLS) => print(SHELLS[shell](outlineOf(program))));
}
