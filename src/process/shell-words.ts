import { join, quote, split } from 'shlex';

/** What a shell takes as it is written: a character behind a backslash, and what stands in quotes of any kind. */
const QUOTED = /\\[\s\S]|\$'(?:\\[\s\S]|[^'\\])*'|'[^']*'|"(?:\\[\s\S]|[^"\\])*"/g;

/** Words that direct a shell, rather than being handed on: `>`, `2>&1`, `<in.txt`, `|`, `&&`, and a `;` at the end. */
const SHELL_SIGN = /^(?:\d*[<>]|&>|[|&;]+$)|[;&]$/;

/** Words that a shell would change: a variable, a pattern, a home directory, or signs within a word. */
const CHANGED = /[$`*<>|&;]|^~/;

/** Splits a command as a shell would. Throws if a quote or an escape isn't finished. */
export function splitWords(command: string): string[] {
  // In double quotes shlex leaves the backslash in front of these two where a shell takes it away.
  const usual = command.replace(QUOTED, (text) =>
    text.startsWith('"')
      ? text.replace(/\\([\s\S])/g, (pair: string, it: string) => (it === '$' || it === '`' ? it : pair))
      : text,
  );
  return split(usual);
}

/** The opposite of `splitWords`. */
export function joinWords(words: readonly string[]): string {
  return join([...words]);
}

/** The first word outside of quotes that would direct a shell; undefined if there is none. */
export function shellSign(command: string): string | undefined {
  return bareWords(command).find((word) => SHELL_SIGN.test(word));
}

/** The first word outside of quotes that a shell would hand on otherwise than it is written. */
export function changedByShell(command: string): string | undefined {
  return bareWords(command).find((word) => CHANGED.test(word));
}

/** The words of a command, with a `_` for each quoted part. */
function bareWords(command: string): string[] {
  return command.replace(QUOTED, '_').split(/\s+/);
}

/** `command` as the argument of a flag that has a shell run it, quoted for the shell in which that is typed. */
export function withShell(command: string): string {
  const line = `sh -c ${quote(command)}`;
  return /["$`\\!]/.test(line) ? quote(line) : `"${line}"`;
}
