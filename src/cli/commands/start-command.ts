import type { Command } from 'commander';
import { OptionError } from '../../index.js';
import { joinWords } from '../../process/shell-words.js';

/**
 * Makes `paxosd start -- COMMAND...` equivalent to `--run`, because a container engine appends the image's
 * command to its entrypoint as separate arguments. Returns the arguments after `start`, in the form with
 * `--run`.
 */
export function takeProgramCommand(start: Command, argv = process.argv): string[] {
  const typed = argv.slice(argv.indexOf('start', 2) + 1);
  const words = start.args;
  if (words.length === 0) return typed;
  const separator = typed.length - words.length - 1;
  if (typed[separator] !== '--') {
    start.error(
      "error: too many arguments for 'start'. Quote a value that contains spaces, or put the program's command after --",
    );
  }
  if (start.getOptionValueSource('run') === 'cli') {
    throw new OptionError('--run: cannot be combined with a command after --. Remove one of them');
  }
  const run = joinWords(words);
  start.setOptionValueWithSource('run', run, 'cli');
  return [...typed.slice(0, separator), '--run', run];
}
