/**
 * The syntax of `--keep-ignore`. A pattern in an unsupported syntax, such as negation or `{a,b}`, would
 * silently match other files than the user meant, so it is rejected with a remedy.
 *
 * A backslash makes the next character literal. It is removed before the pattern enters the replicated log,
 * because `IgnoreRules` has no special characters other than `*`, `?` and `/`.
 */

interface Mistake {
  /** Applies to a value whose escaped characters have been replaced. */
  readonly syntax: RegExp;
  readonly text: string;
}

const ESCAPED = /\\([ !"#',[\\\]^{}~])/g;
const ONE_EACH = 'Repeat the flag for each pattern, or use a list in a configuration file';

const MISTAKES: readonly Mistake[] = [
  { syntax: /^\s*$/, text: 'is empty. Remove it' },
  { syntax: /\p{Cc}/u, text: `contains a line break or another control character. ${ONE_EACH}` },
  {
    syntax: /^!/,
    text: 'starts with "!", but negation is not supported. Narrow the other patterns instead, or write \\! for that character',
  },
  {
    syntax: /^#|\s#/,
    text: 'contains a comment. Remove it, or write \\# for that character',
  },
  { syntax: /^ | $/, text: 'starts or ends with a space. Remove it, or put a backslash before it' },
  {
    syntax: /^(["']).*\1$/,
    text: 'is enclosed in quotes that no shell has removed. Remove them, or put a backslash before each',
  },
  { syntax: /^~\//, text: 'starts with "~", which is not expanded. Write the full path' },
  {
    syntax: /\[.+\]/,
    text:
      'contains [...], but character classes are not supported. ' +
      'Use ? or one pattern for each character, or write \\[ and \\] for brackets',
  },
  {
    syntax: /\{.*,.*\}/,
    text: `contains {...}, but alternatives are not supported. ${ONE_EACH}; write \\{ and \\, for those characters`,
  },
  {
    syntax: /,|\/ | \/|^\*.* \*/,
    text: `looks like several patterns. ${ONE_EACH}; put a backslash before a comma or space that is part of a name`,
  },
  {
    // The time of a failed match grows exponentially with their number.
    syntax: /\*{3}|(?:\*[^*]*){13}/,
    text: 'has too many wildcards. Use only * and **, with at most 12 asterisks in a pattern',
  },
  {
    syntax: /^\^|\\/,
    text:
      'has a backslash or "^" that is not supported. Separate names with /, ' +
      'use only the wildcards *, ** and ?, and write \\\\ or \\^ for those characters',
  },
];

/**
 * Returns why one of `values` was evidently not meant as paxosd would read it, or undefined.
 */
export function whyInvalidPatterns(values: readonly string[]): string | undefined {
  for (const value of values) {
    const bare = value.replace(ESCAPED, '_');
    const mistake = MISTAKES.find(({ syntax }) => syntax.test(bare));
    if (mistake !== undefined) {
      return `--keep-ignore: "${value.replace(/\p{Cc}/gu, (one) => JSON.stringify(one).slice(1, -1))}" ${mistake.text}`;
    }
  }
  return undefined;
}

export function unescapePattern(value: string): string {
  return value.replace(ESCAPED, '$1');
}
