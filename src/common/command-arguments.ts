/**
 * Hides the arguments of the node's commands, which may contain a password, from the log and from clients
 * without the role `operate`. Many texts quote a command, so the finished line or response is filtered.
 */

/** Each command with arguments and its replacement, both as the contents of a JSON string. */
const replacements = new Map<string, string>();

/** Registers a command that this process may run, given its words. */
export function registerCommand(command: string, words: readonly string[]): void {
  // The first word may be a mistaken assignment, as in `PASSWORD=… program`.
  const program = words[0]?.replace(/^(\w+=).*/s, '$1');
  if (words.length > 1) replacements.set(escaped(command), escaped(`${program} …`));
}

/** Reduces each registered command in a JSON text to its program. */
export function withoutArguments(json: string): string {
  // One command may be the beginning of another.
  const longest_first = [...replacements].sort(([a], [b]) => b.length - a.length);
  return longest_first.reduce((text, [command, program]) => text.replaceAll(command, () => program), json);
}

/** Like `withoutArguments`, for a plain text. */
export function textWithoutArguments(text: string): string {
  return JSON.parse(withoutArguments(JSON.stringify(text))) as string;
}

function escaped(text: string): string {
  return JSON.stringify(text).slice(1, -1);
}
