import { shortened } from './node-view.js';

/** A text that is no longer is told from others at a glance. */
const MAX_GLANCE_LENGTH = 20;

/** Names in front of a colon, texts in quotes, and all else that stands by itself. */
const JSON_WORDS = /"((?:[^"\\]|\\.)*)"(\s*:)?|[^\s{}[\],:"]+/g;

/** Gives a value a short name by which it is told from the others that are to be seen. */
export type Label = (text: string) => string;

/** The words of a text, each by its place: in JSON the name of its field, and otherwise its number. */
function wordsOf(text: string): Map<string, string> {
  const words = new Map<string, string>();
  if (!/^[{[]/.test(text)) {
    for (const [i, word] of text.split(' ').entries()) words.set(String(i), word);
    return words;
  }
  let field = '';
  // Of a long value only the beginning is there, so it may not be whole.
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
 * Commands of one application are much alike: `{"op":"put","key":"a"}`. What most of them have in common is left out of their
 * labels, and so are the names of fields.
 */
export function labelsFor(texts: Iterable<string>): Label {
  const all = new Set(texts);
  const counts = new Map<string, number>();
  const keyOf = ([place, word]: readonly [string, string]): string => JSON.stringify([place, word]);
  for (const text of all)
    for (const word of wordsOf(text)) counts.set(keyOf(word), (counts.get(keyOf(word)) ?? 0) + 1);
  return (text) => {
    if (text.length <= MAX_GLANCE_LENGTH && !/^[{[]/.test(text)) return text;
    const words = [...wordsOf(text)];
    const isUsual = (count: number): boolean => count > 1 && 2 * count > all.size;
    const own = words.filter((word) => !isUsual(counts.get(keyOf(word)) ?? 0));
    const label = (own.length > 0 ? own : words).map(([, word]) => word).join(' ');
    return label === '' ? shortened(text) : shortened(label);
  };
}
