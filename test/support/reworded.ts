import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { parseSync, Visitor } from 'oxc-parser';
import { PROJECT } from './project.js';

/** A string with two consecutive words is a message text. */
const PROSE = /[a-z] +[a-z]/i;

/** The texts in this file are part of the protocol. */
const PROTOCOL_FILE = 'peer-condition.ts';

/** Replaces each message text in a source file with a string that depends on `salt` and its position. */
function reword(source: string, path: string, salt: string): string {
  const edits: { start: number; end: number; text: string }[] = [];
  const replace = (text: string, start: number, end: number): void => {
    if (!PROSE.test(text)) return;
    const at = source.indexOf(text, start);
    if (at < 0 || at + text.length > end) throw new Error(`${path}: cannot locate the text ${text}`);
    const digest = createHash('sha256').update(`${salt} ${path} ${at}`).digest('hex');
    edits.push({ start: at, end: at + text.length, text: `<${digest.slice(0, 8)}>` });
  };
  new Visitor({
    Literal({ value, start, end }) {
      if (typeof value === 'string') replace(source.slice(start + 1, end - 1), start, end);
    },
    TemplateElement: ({ value, start, end }) => replace(value.raw, start, end),
  }).visit(parseSync(path, source).program);
  return edits
    .sort((a, b) => b.start - a.start)
    .reduce((result, { start, end, text }) => result.slice(0, start) + text + result.slice(end), source);
}

/** Imports a copy of the module `file` in which all message texts differ, as they may in another release. */
export async function importReworded(file: string, salt: string): Promise<unknown> {
  const { outputFiles } = await build({
    entryPoints: [join(PROJECT, file)],
    bundle: true,
    write: false,
    platform: 'node',
    format: 'esm',
    target: 'node26',
    // Some modules locate the package from their own URL.
    define: { 'import.meta.url': JSON.stringify(import.meta.url) },
    plugins: [
      {
        name: 'reword',
        setup: (builder) =>
          builder.onLoad({ filter: /\.ts$/ }, ({ path }) => {
            const source = readFileSync(path, 'utf8');
            return {
              contents: path.endsWith(PROTOCOL_FILE) ? source : reword(source, path, salt),
              loader: 'ts',
            };
          }),
      },
    ],
  });
  return import(`data:text/javascript;base64,${Buffer.from(outputFiles[0]?.text ?? '').toString('base64')}`);
}
