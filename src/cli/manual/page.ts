import type { Outline } from './outline.js';

/** What commands print behind their usage and flags, by their names. */
export type Epilogues = (path: readonly string[]) => string;

/** The page `paxosd(1)`, for man: all that the commands say of themselves. */
export function manualPage(program: Outline, epilogueOf: Epilogues, version: string): string {
  const lines = [
    '.\\" Made from the commands by "npm run build".',
    `.TH PAXOSD 1 "" "paxosd ${escape(version)}" "User Commands"`,
    '.SH NAME',
    'paxosd \\- replicates any program over several machines',
    '.SH SYNOPSIS',
    '.nf',
    ...commandsIn(program).map(({ usage }) => escape(usage)),
    '.fi',
    '.SH DESCRIPTION',
    text(program.description),
    '.SH OPTIONS',
    ...itemsOf(program),
    '.SH COMMANDS',
    ...commandsIn(program).flatMap((each) => commandLines(each, epilogueOf)),
    '.SH EXAMPLES',
    ...asItIs(epilogueOf([])).slice(1),
    '.SH SEE ALSO',
    text('README.md, docs/how-to/deploy.md and docs/how-to/security.md, in the folder of the package'),
  ];
  return `${lines.join('\n')}\n`;
}

function commandLines(outline: Outline, epilogueOf: Epilogues): string[] {
  const usage = escape(outline.usage);
  return [
    ...(outline.path.length === 1 ? [`.SS ${usage}`] : ['.PP', `.B ${usage}`, '.br']),
    text(outline.description || outline.summary),
    ...itemsOf(outline),
    ...commandsIn(outline).flatMap((each) => commandLines(each, epilogueOf)),
    ...asItIs(epilogueOf(outline.path)),
  ];
}

/** All but the one that explains the others: this page does. */
function commandsIn({ commands }: Outline): Outline[] {
  return commands.filter(({ path }) => path.at(-1) !== 'help');
}

/** Arguments and flags, each with its explanation. */
function itemsOf({ places, flags }: Outline): string[] {
  const items = [
    ...places.map(({ term, help }) => [term, help] as const),
    ...flags.map(({ names, value, help }) => [[names.join(', '), value].join(' ').trimEnd(), help] as const),
  ];
  return items.flatMap(([term, help]) => ['.TP', `.B ${escape(term)}`, text(help)]);
}

/** Text with lines of its own, such as examples. */
function asItIs(block: string): string[] {
  if (block.trim() === '') return [];
  return ['.PP', '.nf', ...block.trim().split('\n').map(text), '.fi'];
}

/** A line of text: one that begins with a dot or an apostrophe would be taken for a command. */
function text(line: string): string {
  return escape(line).replace(/^[.']/, '\\&$&');
}

/** Characters by their names, so that the page reads the same in every locale, and dashes can be copied. */
function escape(line: string): string {
  return line
    .replaceAll('\\', '\\e')
    .replaceAll('-', '\\-')
    .replaceAll("'", '\\(aq')
    .replaceAll('"', '\\(dq')
    .replaceAll(/[^ -~]/gu, (character) => {
      const code = character.codePointAt(0) ?? 0;
      return `\\[u${code.toString(16).toUpperCase().padStart(4, '0')}]`;
    });
}
