import { quote } from 'shlex';
import { byGroup, type Flag, type Kind, type Outline, type Positional } from './outline.js';

/** The `_arguments` action for each kind. A single space displays the placeholder and completes nothing. */
const ACTIONS = {
  file: '_files',
  directory: '_files -/',
  command: '_command_names -e',
  text: ' ',
} as const;

/** Generates the zsh completion: one function per command that has subcommands. */
export function zshCompletion(program: Outline): string {
  return `#compdef paxosd
# Completion of paxosd for zsh: source <(paxosd completion zsh), after compinit; or install it as _paxosd in $fpath.
${functionsOf(program).join('\n')}
# When autoloaded from $fpath, this file is the body of the function.
if [[ $funcstack[1] == _paxosd ]]; then
  _paxosd "$@"
else
  compdef _paxosd paxosd
fi
`;
}

function functionsOf(outline: Outline): string[] {
  const groups = outline.commands.filter(({ commands }) => commands.length > 0);
  // Each help group has its own tag, so that zsh can list it under its heading.
  const offers = byGroup(outline.commands).map(([group, commands], i) => {
    const names = commands.map(({ path, summary }) => quote(`${path.at(-1) ?? ''}:${summary}`));
    return `      commands=(${names.join(' ')})
      _describe -t commands-${i} ${quote(group || 'command')} commands && result=0`;
  });
  const cases = outline.commands.map((each) => {
    const what = groups.includes(each) ? nameOf(each) : `_arguments${list(specsOf(each), 8)}`;
    return `      ${each.path.at(-1) ?? ''}) ${what} ;;`;
  });
  const own = `${nameOf(outline)}() {
  local curcontext=$curcontext state line result=1
  local -A opt_args
  local -a commands
  _arguments -C${list([...outline.flags.map(flagSpec), "'1: :->command'", "'*:: :->rest'"], 4)} && return
  case $state in
    command)
${offers.join('\n')}
      return result ;;
    rest) case $words[1] in
${cases.join('\n')}
    esac ;;
  esac
}`;
  return [...groups.flatMap(functionsOf), own];
}

function nameOf({ path }: Outline): string {
  return ['_paxosd', ...path].join('_');
}

function list(words: readonly string[], indent: number): string {
  return words.map((word) => ` \\\n${' '.repeat(indent)}${word}`).join('');
}

function specsOf({ flags, positionals }: Outline): string[] {
  return [...flags.map(flagSpec), ...positionals.map(placeSpec)];
}

function flagSpec({ names, value, kind, help }: Flag): string {
  const text = `[${help.replaceAll(/[[\]\\]/g, '\\$&')}]`;
  const specs = names.map((name) =>
    value === undefined ? name + text : `*${name}${text}:${withoutColons(value)}:${action(kind)}`,
  );
  return specs.map(quote).join(' ');
}

function placeSpec({ name, kind, is_repeated }: Positional): string {
  return quote(`${is_repeated ? '*' : ''}:${withoutColons(name)}:${action(kind)}`);
}

function action(kind: Kind): string {
  return typeof kind === 'string' ? ACTIONS[kind] : `(${kind.join(' ')})`;
}

function withoutColons(text: string): string {
  return text.replaceAll(':', '\\:');
}
