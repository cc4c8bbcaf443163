/** The words of a scenario command, such as `client ann request no=1 value="two words"`. */
export type Tokens = readonly string[];

const WORDS = /(?:"(?:[^"\\]|\\.)*"|\S)+/g;

/** Splits a command at whitespace outside quotes. */
export function tokenize(line: string): string[] {
  return line.match(WORDS) ?? [];
}

/** Returns the `key=value` arguments. */
export function settings(words: Tokens): Record<string, string> {
  return Object.fromEntries(
    words
      .filter((word) => word.includes('='))
      .map((word) => [word.slice(0, word.indexOf('=')), unquoted(word.slice(word.indexOf('=') + 1))]),
  );
}

function unquoted(text: string): string {
  if (!/^".*"$/s.test(text) || text.length < 2) return text;
  try {
    return String(JSON.parse(text));
  } catch {
    return text;
  }
}

/** Quotes a value if it would not survive `tokenize` otherwise. */
export function quoted(text: string): string {
  return /^[^\s"]+$/.test(text) ? text : JSON.stringify(text);
}
