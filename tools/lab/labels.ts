import { shortened } from './node-view.js';

/** Matches JSON keys, strings and other scalars. */
const JSON_WORDS = /"((?:[^"\\]|\\.)*)"(\s*:)?|[^\s{}[\],:"]+/g;

/** Returns the displayed form of a value. It depends on nothing else, so a chosen value never seems to change. */
export type Label = (text: string) => string;

/** Labels a recorded value. Those are usually JSON commands, whose field names would fill the space. */
export function withoutFieldNames(text: string): string {
  if (!/^[{[]/.test(text)) return shortened(text);
  // A long value is truncated, so it may not be valid JSON.
  const words = [...text.matchAll(JSON_WORDS)].flatMap(([word, quoted, colon]) =>
    colon === undefined ? [quoted ?? word] : [],
  );
  return shortened(words.length === 0 ? text : words.join(' '));
}
