import { join, quote, split } from 'shlex';

/** Text that a shell takes literally: an escaped character, or a quoted string of any kind. */
const QUOTED = /\\[\s\S]|\$'(?:\\[\s\S]|[^'\\])*'|'[^']*'|"(?:\\[\s\S]|[^"\\])*"/g;

/** Shell operators: `>`, `2>&1`, `<in.txt`, `|`, `&&` and a trailing `;`. */
const SHELL_SIGN = /^(?:\d*[<>]|&>|[|&;]+$)|[;&]$/;

/** Words that a shell would expand or split: variables, globs, a home directory, or embedded operators. */
const CHANGED = /[$`*<>|&;]|^~/;

/** Splits a command as a shell would. Throws on an unterminated quote or escape. */
export function splitWords(command: string): string[] {
  // In double quotes, a shell removes the backslash before `$` and a backtick, but shlex does not.
  const usual = command.replace(QUOTED, (text) =>
    text.startsWith('"')
      ? text.replace(/\\([\s\S])/g, (pair: string, it: string) => (it === '$' || it === '`' ? it : pair))
      : text,
  );
  return split(usual);
}

/** The inverse of `splitWords`. */
export function joinWords(words: readonly string[]): string {
  return join([...words]);
}

/** Returns the first unquoted shell operator, if any. */
export function shellSign(command: string): string | undefined {
  return bareWords(command)
    .map((word) => SHELL_SIGN.exec(word)?.[0])
    .find((sign) => sign !== undefined);
}

/** Returns the position, from 1, of the first unquoted argument that a shell would expand or split, if any. */
export function changedByShell(command: string): number | undefined {
  const position = bareWords(command).findIndex((word, i) => i > 0 && CHANGED.test(word));
  return position < 0 ? undefined : position;
}

/** Splits a command into words, replacing each quoted part with `_`. */
function bareWords(command: string): string[] {
  return command.replace(QUOTED, '_').trim().split(/\s+/);
}

/** Wraps `command` in `sh -c`, and quotes the result for use as a flag's value in a shell. */
export function withShell(command: string): string {
  const line = `sh -c ${quote(command)}`;
  return /["$`\\!]/.test(line) ? quote(line) : `"${line}"`;
}
