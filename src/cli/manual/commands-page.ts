import type { Flag, Outline } from './outline.js';
import type { Epilogues } from './page.js';

const INTRODUCTION = `# Commands

All commands with their flags, as \`--help\` has them, too; after a global install \`man paxosd\` shows the same. \`HOST\` is an IPv4 address, a
name, or an IPv6 address in brackets. Exit codes, and where the log goes, are in [operating.md](../how-to/deploy.md#what-a-node-says).

This page is made from the commands: \`REWRITE=1 npx mocha --no-config dist/test/cli/manual.test.js\` writes it again.`;

/** Generates docs/reference/commands.md. `others` maps the package's other executables to their help. */
export function commandsPage(
  program: Outline,
  epilogueOf: Epilogues,
  others: Readonly<Record<string, string>>,
): string {
  const commands = program.commands.filter(({ path }) => path.at(-1) !== 'help');
  const ofNodes = sharedFlags(commands);
  const isOwn = (flag: Flag): boolean => !ofNodes.some(({ help }) => help === flag.help);
  return `${[
    INTRODUCTION,
    ...commands.flatMap((command) => {
      const own = command.flags.filter(isOwn);
      const runsNodes = own.length < command.flags.length - 1;
      return [
        ...sectionOf({ ...command, flags: runsNodes ? own : command.flags }, epilogueOf),
        ...(runsNodes ? ['[The flags of a node](#flags-of-a-node) belong to it, too.'] : []),
      ];
    }),
    '## Flags of a node',
    'Of `paxosd start`, and of `paxosd cluster`, which hands them on to all its nodes.',
    tableOf(ofNodes),
    ...Object.entries(others).flatMap(([name, help]) => [`## ${name}`, codeOf(help)]),
  ].join('\n\n')}\n`;
}

/** Returns the flags common to `start` and `cluster`. */
function sharedFlags(commands: readonly Outline[]): readonly Flag[] {
  const flagsOf = (name: string): readonly Flag[] =>
    commands.find(({ path }) => path[0] === name)?.flags ?? [];
  return flagsOf('start').filter(
    (flag) => !isHelp(flag) && flagsOf('cluster').some(({ help }) => help === flag.help),
  );
}

function sectionOf(outline: Outline, epilogueOf: Epilogues): string[] {
  const { path, usage, description, summary, places, flags, commands } = outline;
  const shown = flags.filter((flag) => !isHelp(flag));
  const inner = commands.filter((each) => each.path.at(-1) !== 'help');
  const explained = places
    .filter(({ help }) => help !== '')
    .map(({ term, help }) => ({ names: [term], value: undefined, help }));
  const epilogue = epilogueOf(path);
  return [
    `${path.length === 1 ? '##' : '###'} paxosd ${path.join(' ')}`,
    description || summary,
    codeOf(usage),
    ...(explained.length + shown.length > 0 ? [tableOf([...explained, ...shown])] : []),
    ...inner.flatMap((each) => sectionOf(each, epilogueOf)),
    ...(epilogue.trim() === '' ? [] : [codeOf(epilogue)]),
  ];
}

function isHelp({ names }: Flag): boolean {
  return names.includes('--help');
}

function tableOf(items: readonly Pick<Flag, 'names' | 'value' | 'help'>[]): string {
  const rows = items.map(
    ({ names, value = '', help }) => `| \`${`${names.join(', ')} ${value}`.trimEnd()}\` | ${textOf(help)} |`,
  );
  return ['| | |', '| --- | --- |', ...rows].join('\n');
}

/** Escapes text for a Markdown table cell. */
function textOf(help: string): string {
  return help.replaceAll(/[|<*_]/g, '\\$&');
}

function codeOf(text: string): string {
  return ['```text', text.trim(), '```'].join('\n');
}
