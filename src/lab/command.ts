/** The words of a command line, as `client ann request no=1 value="two words"`. */
export type Tokens = readonly string[];

const WORDS = /(?:"(?:[^"\\]|\\.)*"|\S)+/g;

/** Blanks part words, but for those between quotes. */
export function tokenize(line: string): string[] {
  return line.match(WORDS) ?? [];
}

/** What stands as `key=value` among them. */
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

/** Any text as a part of one word: in quotes if it needs them. */
export function quoted(text: string): string {
  return /^[^\s"]+$/.test(text) ? text : JSON.stringify(text);
}
