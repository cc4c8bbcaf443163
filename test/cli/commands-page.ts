import { byGroup, type Flag, type Outline } from '../../src/cli/manual/outline.js';
import type { Epilogues } from '../../src/cli/manual/page.js';

const INTRODUCTION = `# Commands

This page lists every command and flag. The same text is available from \`--help\` and, after a global install, from \`man paxosd\`.
\`HOST\` is an IPv4 address, a host name, or an IPv6 address in brackets.

The page is generated: \`REWRITE=1 npm test -- test/cli/manual.system.test.ts\` updates it.`;

/** Generates docs/appendix/commands.md. `others` maps the package's other executables to their help. */
export function commandsPage(
  program: Outline,
  epilogueOf: Epilogues,
  others: Readonly<Record<string, string>>,
): string {
  const commands = program.commands.filter(({ path }) => path.at(-1) !== 'help');
  const node_flags = sharedFlags(commands);
  const isOwn = (flag: Flag): boolean => !node_flags.some(({ help }) => help === flag.help);
  return `${[
    INTRODUCTION,
    overviewOf(commands),
    ...commands.flatMap((command) => {
      const own = command.flags.filter(isOwn);
      const runsNodes = node_flags.every(({ help }) => command.flags.some((flag) => flag.help === help));
      return [
        ...sectionOf({ ...command, flags: runsNodes ? own : command.flags }, epilogueOf),
        ...(runsNodes ? ['This command also accepts the [node flags](#flags-of-a-node).'] : []),
      ];
    }),
    '## Flags of a node',
    'These flags apply to `paxosd start` and to `paxosd cluster`, which passes them to every node.',
    ...byGroup(node_flags).flatMap(([group, flags]) => [`### ${group}`, tableOf(flags)]),
    ...Object.entries(others).flatMap(([name, help]) => [`## ${name}`, codeOf(help)]),
  ].join('\n\n')}\n`;
}

function overviewOf(commands: readonly Outline[]): string {
  const linkOf = ({ path: [name = ''] }: Outline): string => `[\`${name}\`](#paxosd-${name})`;
  const rows = byGroup(commands).map(
    ([group, members]) => `| ${group} | ${members.map(linkOf).join(', ')} |`,
  );
  return ['| Task | Commands |', '| --- | --- |', ...rows].join('\n');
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
  const { path, usage, description, summary, positionals, flags, commands } = outline;
  const shown = flags.filter((flag) => !isHelp(flag));
  const inner = commands.filter((each) => each.path.at(-1) !== 'help');
  const explained = positionals.filter(({ help }) => help !== '');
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

function tableOf(items: readonly Pick<Flag, 'term' | 'help'>[]): string {
  const rows = items.map(({ term, help }) => `| \`${term}\` | ${textOf(help)} |`);
  return ['| Argument or flag | Description |', '| --- | --- |', ...rows].join('\n');
}

/** Escapes text for a Markdown table cell. */
function textOf(help: string): string {
  return help.replaceAll(/[|<*_]/g, '\\$&');
}

function codeOf(text: string): string {
  return ['```text', text.trim(), '```'].join('\n');
}
