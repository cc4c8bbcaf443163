import { isUtf8 } from 'node:buffer';
import { readFileSync } from 'node:fs';

/** Node.js replaces invalid UTF-8 in arguments with this character. */
const REPLACEMENT = '\ufffd';

/** Returns the first argument that is not valid UTF-8, in printable form, or undefined. */
export function findForeignWord(words: readonly string[]): string | undefined {
  const suspects = words.flatMap((word, i) => (word.includes(REPLACEMENT) ? [i] : []));
  if (suspects.length === 0) return undefined;
  const bytes = readWordsAsBytes(words.length);
  // Without the raw bytes, assume invalid UTF-8, which is more likely than a literal U+FFFD.
  const foreign = suspects.find((i) => bytes === undefined || !isUtf8(bytes[i] ?? Buffer.alloc(0)));
  return foreign === undefined ? undefined : (bytes?.[foreign]?.toString('latin1') ?? words[foreign]);
}

/** Returns the raw bytes of the last `count` arguments, or undefined if /proc is unavailable. */
function readWordsAsBytes(count: number): Buffer[] | undefined {
  let line: Buffer;
  try {
    line = readFileSync('/proc/self/cmdline');
  } catch {
    return undefined;
  }
  const words: Buffer[] = [];
  for (let start = 0; start < line.length;) {
    const end = line.indexOf(0, start);
    words.push(line.subarray(start, end));
    start = end + 1;
  }
  return words.slice(-count);
}

/** The options that are recognized after the servers, with the pattern of their operand. */
const OPERANDS: Readonly<Record<string, RegExp>> = {
  '--timeout-ms': /^[1-9][0-9]{0,8}$/,
  '--ask': /^[1-9][0-9]*:[1-9][0-9]*$/,
};

/** The operation and the key precede the value, which may look like an option. */
const WORDS_BEFORE_VALUE = 2;

/**
 * Separates `put k v --timeout-ms 100` into positional arguments and options. An option and its operand must
 * be two arguments, so that a script's `"$text"` is never mistaken for one. Nothing after `--` is an option.
 */
export function splitWords(given: readonly string[]): { words: string[]; options: string[] } {
  const words: string[] = [];
  const options: string[] = [];
  for (let i = 0; i < given.length; i++) {
    const [word = '', next] = given.slice(i, i + 2);
    if (word === '--' && next !== undefined && words.length <= WORDS_BEFORE_VALUE) {
      return { words: [...words, ...given.slice(i + 1)], options };
    }
    if (next !== undefined && Object.hasOwn(OPERANDS, word) && OPERANDS[word]?.test(next)) {
      options.push(word, next);
      i++;
    } else words.push(word);
  }
  return { words, options };
}
