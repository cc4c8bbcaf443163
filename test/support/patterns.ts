/**
 * Tests adapt text that other files own: pages of the manual, examples, sources and the output of commands. When that
 * text changes, `String.replace` and an optional match would do nothing, and the test would no longer check what it
 * claims. These functions throw instead.
 */

/** A string is replaced once. Use a global expression to replace every match. The replacement is literal text. */
export type Substitution = readonly [pattern: string | RegExp, replacement: string];

/** Applies the substitutions in order. Throws if one matches nothing. */
export function substitute(text: string, ...substitutions: readonly Substitution[]): string {
  return substitutions.reduce((current, [pattern, replacement]) => {
    const is_found = typeof pattern === 'string' ? current.includes(pattern) : current.search(pattern) >= 0;
    if (!is_found) throw noMatch(pattern, current);
    return current.replace(pattern, () => replacement);
  }, text);
}

/** Returns the first group of the first match. Throws if there is none. */
export function firstGroup(pattern: RegExp, text: string): string {
  const group = pattern.exec(text)?.[1];
  if (group === undefined) throw noMatch(pattern, text);
  return group;
}

function noMatch(pattern: string | RegExp, text: string): Error {
  return new Error(`the pattern ${String(pattern)} matches nothing; update it for this text:\n${text}`);
}
