/** Applies the table of mutants to source text. */
import { TABLE } from './table.js';
import type { Row } from './row.js';

const SWITCHES = 'tools/mutants/switches.ts';

const PATCHES = Object.entries<Row>(TABLE).flatMap(([name, [, ...patches]]) =>
  patches.map(([file, match, replacement]) => ({ name, file: `src/${file}.ts`, match, replacement })),
);

/** The files that differ in the instrumented copy, relative to the project. */
export const INSTRUMENTED_FILES: ReadonlySet<string> = new Set([
  SWITCHES,
  ...PATCHES.map(({ file }) => file),
]);

/** Any whitespace matches any other, so that reformatting does not invalidate a row. */
function findAll(text: string, match: string): RegExpExecArray[] {
  const pattern = match.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&').replace(/\s+/g, '\\s+');
  return [...text.matchAll(new RegExp(pattern || '^', 'g'))];
}

/** Returns what is wrong with each row that no longer applies to a file. `text` is undefined if it does not exist. */
export function staleRows(file: string, text: string | undefined): string[] {
  return PATCHES.filter((patch) => patch.file === file).flatMap(({ name, match }) => {
    const count = text === undefined ? 0 : findAll(text, match).length;
    if (count === 1) return [];
    const cause =
      text === undefined
        ? `${file} does not exist. Change the row to the file that now has the code`
        : `"${match}" occurs ${count} times in ${file}. Change the row to a text that occurs exactly once`;
    return `the row ${name} is stale: ${cause} (see tools/mutants/README.md)`;
  });
}

/**
 * Returns the text of one of `INSTRUMENTED_FILES` with its patches, except the stale ones. Patches only insert, so
 * their matches may overlap.
 */
export function instrument(file: string, text: string): string {
  if (file === SWITCHES) return text.replace('IS_INSTRUMENTED = false', 'IS_INSTRUMENTED = true');
  const insertions: (readonly [offset: number, code: string])[] = [];
  for (const { name, match, replacement } of PATCHES.filter((patch) => patch.file === file)) {
    const [found, ...others] = findAll(text, match);
    if (found === undefined || others.length > 0) continue;
    const [before = '', after = ''] = replacement.replaceAll('$on', `mutants.${name}`).split('$&');
    insertions.push([found.index, before], [found.index + found[0].length, after]);
  }
  const root = '../'.repeat(file.split('/').length - 1);
  let result = `import { mutants } from '${root}tools/mutants/switches.js';`;
  let copied = 0;
  for (const [offset, code] of insertions.sort(([a], [b]) => a - b)) {
    result += text.slice(copied, offset) + code;
    copied = offset;
  }
  return result + text.slice(copied);
}
