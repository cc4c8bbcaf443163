import { allOf, type Flag, type Kind, type Outline } from './outline.js';

/** Options of `complete` for each kind of argument. */
const OFFERS = {
  file: '--force-files',
  directory: "--no-files --arguments '(__fish_complete_directories (commandline -ct))'",
  command: "--force-files --arguments '(__fish_complete_command)'",
  text: '--no-files',
} as const;

/** Generates the fish completion: one `complete` line per subcommand, flag and argument. */
export function fishCompletion(program: Outline): string {
  return `# Completion of paxosd for fish: paxosd completion fish | source
function __paxosd_in --description 'Test whether the arguments of paxosd start with these words'
    set --local words (commandline --tokenize --cut-at-cursor --current-process)[2..]
    test (count $words) -ge (count $argv); or return
    test (count $argv) -eq 0; or test "$words[1..$(count $argv)]" = "$argv"
end
function __paxosd_at --description 'Test whether the arguments of paxosd equal these words'
    set --local words (commandline --tokenize --cut-at-cursor --current-process)[2..]
    test "$words" = "$argv"
end
complete --command paxosd --no-files
${allOf(program).flatMap(linesOf).join('\n')}
`;
}

function linesOf({ path, flags, positionals, commands }: Outline): string[] {
  const inside = when('in', path);
  const here = when('at', path);
  const own = path.length === 0 ? here : inside;
  return [
    ...commands.map(
      (each) => `${here} --arguments ${each.path.at(-1) ?? ''} --description ${quote(each.summary)}`,
    ),
    ...flags.map((flag) => `${own} ${flagWords(flag)} --description ${quote(flag.help)}`),
    ...positionals.slice(0, 1).flatMap(({ kind }) => (kind === 'text' ? [] : [`${inside} ${offer(kind)}`])),
  ];
}

function when(how: 'in' | 'at', path: readonly string[]): string {
  return `complete --command paxosd --condition '${[`__paxosd_${how}`, ...path].join(' ')}'`;
}

function flagWords({ names, value, kind }: Flag): string {
  const words = names.map((name) =>
    name.startsWith('--') ? `--long-option ${name.slice(2)}` : `--short-option ${name.slice(1)}`,
  );
  return [...words, ...(value === undefined ? [] : ['--require-parameter', offer(kind)])].join(' ');
}

function offer(kind: Kind): string {
  return typeof kind === 'string' ? OFFERS[kind] : `--no-files --arguments '${kind.join(' ')}'`;
}

function quote(text: string): string {
  return `'${text.replaceAll(/['\\]/g, '\\$&')}'`;
}
