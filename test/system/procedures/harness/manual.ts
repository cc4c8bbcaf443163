/** Takes the commands of a procedure from the manual, so that the test fails if the manual gives a harmful one. */
import { splitWords } from '../../../../src/process/shell-words.js';
import {
  codeBlocks,
  codeSpans,
  readText,
  section,
  withoutCodeBlocks,
} from '../../../project/docs/markdown.js';
import { paxosd } from '../../../support/process.js';

/** Returns the first command that starts with `start`, with each of the example's words in `values` replaced. */
export type Commands = (start: string, values?: Readonly<Record<string, string>>) => string[];

/** The value of `--config` in the guides. */
export const CONFIG = '/etc/paxosd/notes.yaml';

/** The commands in one section of a page, whose path starts in docs/guides. */
export function commandsIn(page: string, heading: string): Commands {
  return (start, values = {}) => {
    const text = section(readText(`docs/guides/${page}`), heading);
    const lines = [...codeBlocks(text, 'sh'), ...codeBlocks(text, 'console')].join('').split('\n');
    const commands = [
      ...lines.map((line) => line.replace(/^\$ /, '')),
      ...codeSpans(withoutCodeBlocks(text)),
    ];
    const command = commands.find((one) => one.startsWith(start));
    if (command === undefined) throw new Error(`"${heading}" in ${page} has no command "${start}"`);
    const words = splitWords(command);
    const stale = Object.keys(values).find((word) => !words.includes(word));
    if (stale !== undefined) throw new Error(`"${command}" in ${page} has no word "${stale}"`);
    const [program = '', ...rest] = words.map((word) => values[word] ?? word);
    // A path or an address of the example would reach beyond the test's own files and nodes.
    const unreplaced = rest.find((word) => words.includes(word) && /^(\/|s3:|\d+\.\d+\.)/.test(word));
    if (unreplaced !== undefined) {
      throw new Error(`"${command}" in ${page} needs a value for "${unreplaced}"`);
    }
    return program === 'paxosd' ? paxosd(...rest) : [program, ...rest];
  };
}
