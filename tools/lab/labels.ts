import { shortened } from './node-view.js';

/** Texts up to this length are used as their own labels. */
const MAX_GLANCE_LENGTH = 20;

/** Matches JSON keys, strings and other scalars. */
const JSON_WORDS = /"((?:[^"\\]|\\.)*)"(\s*:)?|[^\s{}[\],:"]+/g;

/** Returns a short label that distinguishes a value from the other displayed values. */
export type Label = (text: string) => string;

/** Returns a text's words, keyed by JSON field name or by position. */
function wordsOf(text: string): Map<string, string> {
  const words = new Map<string, string>();
  if (!/^[{[]/.test(text)) {
    for (const [i, word] of text.split(' ').entries()) words.set(String(i), word);
    return words;
  }
  let field = '';
  // A long value is truncated, so it may not be valid JSON.
  for (const [word, quoted, colon] of text.matchAll(JSON_WORDS)) {
    if (colon !== undefined) field = quoted ?? '';
    else {
      let place = field;
      while (words.has(place)) place += '+';
      words.set(place, quoted ?? word);
    }
  }
  return words;
}

/**
 * Builds labels that omit field names and the words common to most values. Commands of one application are
 * similar, such as `{"op":"put","key":"a"}`.
 */
export function labelsFor(texts: Iterable<string>): Label {
  const all = new Set(texts);
  const counts = new Map<string, number>();
  const keyOf = ([place, word]: readonly [string, string]): string => JSON.stringify([place, word]);
  for (const text of all) {
    for (const word of wordsOf(text)) counts.set(keyOf(word), (counts.get(keyOf(word)) ?? 0) + 1);
  }
  return (text) => {
    if (text.length <= MAX_GLANCE_LENGTH && !/^[{[]/.test(text)) return text;
    const words = [...wordsOf(text)];
    const isUsual = (count: number): boolean => count > 1 && 2 * count > all.size;
    const own = words.filter((word) => !isUsual(counts.get(keyOf(word)) ?? 0));
    const label = (own.length > 0 ? own : words).map(([, word]) => word).join(' ');
    return label === '' ? shortened(text) : shortened(label);
  };
}
