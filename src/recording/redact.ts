import type { Redact } from './pack.js';

/** A character class and its replacement characters. */
type Class = readonly [RegExp, readonly string[]];

/**
 * Characters grouped by their size in JSON, in UTF-8 and under `valueCost`. For most values the core depends
 * only on these sizes, so any character of the same class can be substituted.
 */
const classes = (): readonly Class[] => [
  [/[^\P{ASCII}\p{Cc}"\\/<>&]/u, between(0x20, 0x7e).filter((letter) => !/["\\/<>&]/.test(letter))],
  [/["\\]/, ['"', '\\']],
  [/\//, ['/']],
  [/[<>&\x7f]/, ['<', '>', '&']],
  [/[\b\f\n\r\t\x80-\u07ff]/, between(0xc0, 0x7ff)],
  [/[\u{10000}-\u{10ffff}]/u, between(0x1f600, 0x1f64f)],
  // Characters that JSON always writes as \u and four digits.
  [/\p{Cc}|\p{Cs}/u, between(1, 7)],
  [/./su, between(0x4e00, 0x9fff)],
];

function between(first: number, last: number): string[] {
  return Array.from({ length: last - first + 1 }, (_, i) => String.fromCodePoint(first + i));
}

/** Letters sort first within their class, so that small numbers look like words. */
const LIGHT = /[a-z]/;

/**
 * Creates a `Redact` that replaces each value with one of the same length and cost, which encodes only a
 * sequence number. Equal values get equal replacements, so comparisons between values keep their results.
 */
export function newRedaction(): Redact {
  const all = classes().map(([members, letters]): Class => [members, wordsFirst(letters)]);
  const known = new Map<string, string>();
  const counts = new Map<string, number>();
  return (value) => {
    const before = known.get(value);
    if (before !== undefined) return before;
    const found = Array.from(value, (one) => all.findIndex(([members]) => members.test(one)));
    found.sort((a, b) => a - b);
    const kind = found.join();
    const count = counts.get(kind) ?? 0;
    counts.set(kind, count + 1);
    const redacted = numbered(
      found.map((each) => all[each]?.[1] ?? ['?']),
      count,
    );
    known.set(value, redacted);
    return redacted;
  };
}

function wordsFirst(letters: readonly string[]): string[] {
  const isLight = (letter: string): boolean => LIGHT.test(letter);
  return [...letters.filter(isLight), ...letters.filter((letter) => !isLight(letter))];
}

/** Encodes `count` with one digit per character, each taken from that character's class. */
function numbered(places: readonly (readonly string[])[], count: number): string {
  let rest = count;
  const digits = places.map((letters) => {
    const digit = letters[rest % letters.length] ?? '?';
    rest = Math.floor(rest / letters.length);
    return digit;
  });
  return digits.join('');
}
