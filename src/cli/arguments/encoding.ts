import { isUtf8 } from 'node:buffer';
import { readFileSync } from 'node:fs';
import { OptionError } from '../../index.js';

/** Node.js substitutes this character for invalid UTF-8. */
const REPLACEMENT = '\uFFFD';

/**
 * Throws an OptionError if an argument is not valid UTF-8. Node.js has already replaced the invalid bytes, so
 * the command would silently use a different file or application name.
 */
export function requireText(words: readonly string[]): void {
  if (!words.some((word) => word.includes(REPLACEMENT))) return;
  const broken = ownCommandLine().find((word) => !isUtf8(word));
  if (broken === undefined) return;
  throw new OptionError(
    `"${broken.toString('latin1')}" on the command line is not UTF-8; set the terminal or the calling program ` +
      'to UTF-8, and rename files whose names are in another encoding',
  );
}

/** Returns the raw bytes of each argument (Linux only). */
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
