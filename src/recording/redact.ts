import type { Redact } from './pack.js';

/** What is in it, and what takes the place of that. */
type Class = readonly [RegExp, readonly string[]];

/**
 * Characters by what they weigh: as JSON, in UTF-8, and in what a value costs (`valueCost`). The core goes by nothing else of most
 * values, and so another of the same class does as well.
 */
const classes = (): readonly Class[] => [
  [/[^\P{ASCII}\p{Cc}"\\/<>&]/u, between(0x20, 0x7e).filter((letter) => !/["\\/<>&]/.test(letter))],
  [/["\\]/, ['"', '\\']],
  [/\//, ['/']],
  [/[<>&\x7f]/, ['<', '>', '&']],
  [/[\b\f\n\r\t\x80-\u07ff]/, between(0xc0, 0x7ff)],
  [/[\u{10000}-\u{10ffff}]/u, between(0x1f600, 0x1f64f)],
  // What JSON writes as \u and four digits: it can't be anything else.
  [/\p{Cc}|\p{Cs}/u, between(1, 7)],
  [/./su, between(0x4e00, 0x9fff)],
];

function between(first: number, last: number): string[] {
  return Array.from({ length: last - first + 1 }, (_, i) => String.fromCodePoint(first + i));
}

/** The letters come before all else that is as light, so that short numbers look like words. */
const LIGHT = /[a-z]/;

/**
 * Makes a redact: in the place of each value stands one that is as long and as heavy, and says only which number it has among
 * those. The same gets the same, so that nodes go on telling one from the other.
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

/** The number `count`, in as many digits as there are characters, each out of its own class. */
function numbered(places: readonly (readonly string[])[], count: number): string {
  let rest = count;
  const digits = places.map((letters) => {
    const digit = letters[rest % letters.length] ?? '?';
    rest = Math.floor(rest / letters.length);
    return digit;
  });
  return digits.join('');
}
