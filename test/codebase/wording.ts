import { readdirSync } from 'node:fs';
import { parseSync, Visitor } from 'oxc-parser';

import { filesBelow, read, ROOT } from './source-files.js';

/** Words that mark prose in which programs are treated as people, or a clause replaces a technical term. */
const MARKERS =
  /(?<![\w-])(?:says?|said|tells?|told|hears?|heard|nobody|somebody|whoever|anew|what|lies?|stands?|(?:go|goes|went) on)(?![\w-])/gi;

const MAX_MARKERS_PER_1000_WORDS = 10;
/** The allowance of a file that is too short for a rate to be meaningful. */
const MIN_ALLOWANCE = 2;

const DIRECTORIES = ['docs', 'src', 'tools', 'schema', 'clients', 'examples', 'bench', 'scripts', 'test'];
const ENDINGS = '.md .ts .tsx .js .py .pyi .go .rs .java .sh .json .yaml .txt .service'.split(' ');

/** String literals and comments in the languages that have no parser here. */
const SLASH_PROSE = /\/\/.*|\/\*[^]*?\*\/|"(?:[^"\\\n]|\\.)*"/g;
const HASH_PROSE = /"""[^]*?"""|(?<=^|\s)#.*|"(?:[^"\\\n]|\\.)*"/g;

export interface WordCount {
  readonly words: number;
  readonly markers: readonly string[];
}

/** The files whose wording is checked. Schema examples are test data. */
export function checkedFiles(): string[] {
  const pages = readdirSync(ROOT).filter((name) => name.endsWith('.md'));
  const below = DIRECTORIES.flatMap((directory) => filesBelow(directory, ...ENDINGS));
  return [...pages, ...below].filter((file) => !file.startsWith('schema/examples/'));
}

function scriptProse(file: string, text: string): string[] {
  const { program, comments } = parseSync(file, text);
  const found = comments.map(({ value }) => value);
  const addMessage = (value: unknown): void => {
    if (typeof value === 'string' && value.includes(' ')) found.push(value);
  };
  new Visitor({
    Literal: ({ value }) => addMessage(value),
    TemplateElement: ({ value }) => addMessage(value.cooked),
    JSXText: ({ value }) => addMessage(value),
  }).visit(program);
  return found;
}

/** Returns the prose of a page, or the comments and messages of a source file. Code spans are not prose. */
function proseOf(file: string, text: string): string {
  let parts: string[];
  if (file.endsWith('.md')) parts = [text.replace(/^ *```[^]*?^ *```/gm, ' ')];
  else if (/\.(tsx?|js)$/.test(file)) parts = scriptProse(file, text);
  else if (/\.(yaml|txt|service)$/.test(file)) parts = [text];
  else {
    parts = (text.match(/\.(pyi?|sh)$/.test(file) ? HASH_PROSE : SLASH_PROSE) ?? []).filter((part) =>
      part.includes(' '),
    );
  }
  return parts.map((part) => part.replace(/`[^`\n]*`/g, ' ')).join(' ');
}

export function countWords(file: string, text = read(file)): WordCount {
  const prose = proseOf(file, text).replace(/\s*\n\s*(?:\*\s)?\s*/g, ' ');
  return { words: prose.match(/[a-z][a-z'’]*/gi)?.length ?? 0, markers: prose.match(MARKERS) ?? [] };
}

export function isOverLimit({ words, markers }: WordCount): boolean {
  return markers.length > Math.max(MIN_ALLOWANCE, (words * MAX_MARKERS_PER_1000_WORDS) / 1000);
}
