import type { Outline } from './outline.js';

/** Looks up the examples and notes of the command at `path`. */
export type Epilogues = (path: readonly string[]) => string;

/** Generates the man page `paxosd(1)` from the help of all commands. */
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

/** Returns the subcommands except `help`. */
function commandsIn({ commands }: Outline): Outline[] {
  return commands.filter(({ path }) => path.at(-1) !== 'help');
}

/** Formats arguments and flags as tagged paragraphs. */
function itemsOf({ places, flags }: Outline): string[] {
  const items = [
    ...places.map(({ term, help }) => [term, help] as const),
    ...flags.map(({ names, value, help }) => [[names.join(', '), value].join(' ').trimEnd(), help] as const),
  ];
  return items.flatMap(([term, help]) => ['.TP', `.B ${escape(term)}`, text(help)]);
}

/** Formats a preformatted block, such as examples. */
function asItIs(block: string): string[] {
  if (block.trim() === '') return [];
  return ['.PP', '.nf', ...block.trim().split('\n').map(text), '.fi'];
}

/** Escapes a line. A leading dot or apostrophe would start a roff request. */
function text(line: string): string {
  return escape(line).replace(/^[.']/, '\\&$&');
}

/** Uses roff escapes so that the page renders identically in every locale and dashes can be copied. */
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
