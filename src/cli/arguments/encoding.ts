import { isUtf8 } from 'node:buffer';
import { readFileSync } from 'node:fs';
import { OptionError } from '../../index.js';

/** What the platform puts where bytes are no text. */
const REPLACEMENT = '\uFFFD';

/**
 * Refuses a command line that isn't UTF-8, with an OptionError: the platform has replaced what it couldn't read, and a
 * file or an application of another name than the one that was typed would be used without a word.
 */
export function requireText(words: readonly string[], read = ownCommandLine): void {
  if (!words.some((word) => word.includes(REPLACEMENT))) return;
  const broken = read().find((word) => !isUtf8(word));
  if (broken === undefined) return;
  throw new OptionError(
    `"${broken.toString('latin1')}" on the command line is not UTF-8; set the terminal, or what has made this command, ` +
      'to UTF-8, and rename files whose names are in another encoding',
  );
}

/** The words as the system has them. */
function ownCommandLine(): Buffer[] {
  if (process.platform !== 'linux') return [];
  const bytes = readFileSync('/proc/self/cmdline');
  const words: Buffer[] = [];
  for (let start = 0; start < bytes.length;) {
    const end = bytes.indexOf(0, start);
    words.push(bytes.subarray(start, end < 0 ? bytes.length : end));
    start = end < 0 ? bytes.length : end + 1;
  }
  return words;
}
