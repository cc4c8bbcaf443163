import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Markdown parsing for the documentation tests. */

const OUTSIDE = new Set(['node_modules', 'dist', 'data', '.git']);

/** All Markdown files, relative to the project directory. */
export function markdownFiles(directory = '.'): string[] {
  return readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name);
    if (entry.isDirectory()) return OUTSIDE.has(entry.name) ? [] : markdownFiles(path);
    return entry.name.endsWith('.md') ? [path] : [];
  });
}

export function readText(path: string): string {
  return readFileSync(path, 'utf8');
}

const FENCE = /^ *```([\w,]*)[^\n`]*\n(.*?)^ *```$/gms;

/** The code blocks of a language, without the indentation that they have in a list item. */
export function codeBlocks(text: string, language: string): string[] {
  return [...text.matchAll(FENCE)]
    .filter((match) => match[1] === language)
    .map(([block, , code = '']) => code.replaceAll(new RegExp(`^ {${block.indexOf('`')}}`, 'gm'), ''));
}

export function withoutCodeBlocks(text: string): string {
  return text.replaceAll(FENCE, '');
}

/** The targets of all links and images. */
export function linkTargets(text: string): string[] {
  return [...withoutCodeBlocks(text).matchAll(/\]\(([^()\s]+)\)/g)].map((match) => match[1] ?? '');
}

/** The anchors that common Markdown hosts generate for the headings. */
export function anchors(text: string): Set<string> {
  const titles = [...withoutCodeBlocks(text).matchAll(/^#+ +(.+?) *$/gm)].map((match) => match[1] ?? '');
  const anchor = (title: string): string =>
    title
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N}\- _]/gu, '')
      .replaceAll(' ', '-');
  return new Set(titles.map(anchor));
}

/**
 * The text from a heading to the next one of the same or a higher level. Throws if the heading is missing.
 */
export function section(text: string, heading: string): string {
  const start = text.split('\n').indexOf(heading);
  if (start < 0) throw new Error(`there is no heading "${heading}"`);
  const lines = text.split('\n').slice(start + 1);
  const depth = /^#+/.exec(heading)?.[0].length ?? 1;
  let is_in_code = false;
  const end = lines.findIndex((line) => {
    if (line.trimStart().startsWith('```')) is_in_code = !is_in_code;
    // In a code block, such a line is a comment.
    const marks = is_in_code ? undefined : /^(#+) /.exec(line)?.[1];
    return marks !== undefined && marks.length <= depth;
  });
  return lines.slice(0, end < 0 ? undefined : end).join('\n');
}

/** The rows of all tables in a text, without their headers; cells are trimmed. */
export function tableRows(text: string): string[][] {
  const lines = text.split('\n');
  return lines
    .filter((line, i) => line.startsWith('|') && !isRule(line) && !isRule(lines[i + 1] ?? ''))
    .map(cellsOf);
}

/** The cells of every table in a text, row by row, beginning with the header. */
export function tables(text: string): string[][][] {
  const blocks = withoutCodeBlocks(text).match(/(?:^ *\|.*\n)+/gm) ?? [];
  return blocks.map((block) => block.trimEnd().split('\n').map(cellsOf));
}

function cellsOf(row: string): string[] {
  return row
    .split(/(?<!\\)\|/)
    .slice(1, -1)
    .map((cell) => cell.trim());
}

function isRule(line: string): boolean {
  return /^\|[\s:|-]+\|$/.test(line);
}

/** The contents of all inline code spans. */
export function codeSpans(text: string): string[] {
  return [...text.matchAll(/`([^`\n]+)`/g)].map((match) => match[1] ?? '');
}
