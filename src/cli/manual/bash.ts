import { allOf, type Kind, type Outline } from './outline.js';

/** Completion command for each kind of argument. With `compopt`, bash completes paths itself. */
const OFFERS = {
  file: 'compopt -o default',
  directory: 'compopt -o dirnames',
  command: 'compopt -o default; mapfile -t COMPREPLY < <(compgen -c -- "$word")',
  text: ':',
} as const;

/** Generates the bash completion: one function that matches on the words before the cursor. */
export function bashCompletion(program: Outline): string {
  // Longest path first, because "key show FILE" also matches "key *".
  const commands = allOf(program).sort((a, b) => b.path.length - a.path.length);
  const inner = commands.filter(({ path }) => path.length === 2).map(({ path }) => pattern(path));
  return `# Completion of paxosd for bash: source <(paxosd completion bash)
_paxosd() {
  local word=\${COMP_WORDS[COMP_CWORD]} flag=\${COMP_WORDS[COMP_CWORD - 1]} command='' words=''
  # Readline splits --flag=value into three words.
  if [[ $word == = ]]; then
    word=''
  elif [[ $flag == = ]]; then
    flag=\${COMP_WORDS[COMP_CWORD - 2]}
  fi
  ((COMP_CWORD < 2)) || command=\${COMP_WORDS[1]}
  ((COMP_CWORD < 3)) || case "$command \${COMP_WORDS[2]}" in
    ${inner.join(' | ')}) command+=" \${COMP_WORDS[2]}" ;;
  esac
  COMPREPLY=()
  case "$command $flag" in
${flagCases(commands)}
    *)
      case "$command $word" in
${commands.map((each) => `        ${pattern(each.path)}' -'*) words='${flagNames(each)}' ;;`).join('\n')}
${commands.map((each) => `        ${pattern(each.path)}' '*) ${firstOffer(each)} ;;`).join('\n')}
      esac ;;
  esac
  [[ -z $words ]] || mapfile -t COMPREPLY < <(compgen -W "$words" -- "$word")
}
complete -F _paxosd paxosd
`;
}

function pattern(words: readonly string[]): string {
  return `'${words.join(' ')}'`;
}

function offer(kind: Kind): string {
  return typeof kind === 'string' ? OFFERS[kind] : `words='${kind.join(' ')}'`;
}

function flagNames({ flags }: Outline): string {
  return flags.flatMap(({ names }) => names).join(' ');
}

/**
 * A command has either subcommands or arguments. Later arguments are assumed to be of the first one's kind.
 */
function firstOffer({ commands, positionals }: Outline): string {
  return offer(
    commands.length > 0 ? commands.map(({ path }) => path.at(-1) ?? '') : (positionals[0]?.kind ?? 'text'),
  );
}

/** Generates the cases for flags that take a value, grouped by completion command. */
function flagCases(commands: readonly Outline[]): string {
  const patterns = new Map<string, string[]>();
  for (const { path, flags } of commands) {
    for (const { names, kind } of flags.filter(({ value }) => value !== undefined)) {
      const known = patterns.get(offer(kind)) ?? [];
      patterns.set(offer(kind), [...known, ...names.map((name) => pattern([...path, name]))]);
    }
  }
  return [...patterns].map(([what, those]) => `    ${those.join(' | ')}) ${what} ;;`).join('\n');
}
