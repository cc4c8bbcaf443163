/** Values that the protocol accepts, but that common JSON, text and database libraries reject or change. */

/** The first half of an emoji, as JavaScript's `slice` can leave it. It has no encoding in UTF-8. */
const LONE_SURROGATE = '\ud83c';

/** Python refuses to convert more than 4,300 digits. */
const LONG_NUMBER = '9'.repeat(5000);

const UNUSUAL_VALUES = [
  `tea${LONE_SURROGATE}`,
  // Python decodes the invalid bytes of a file name to such surrogates.
  'tea\udce9',
  '\udf75\ud83c',
  // The text of an escape, rather than the character.
  '\\ud83c',
  // A byte-order mark, the replacement character and noncharacters.
  '\ufefftea\ufffd\ufffe\uffff\u{10ffff}',
  // PostgreSQL and C strings cannot hold NUL.
  'tea\u0000pot',
  // Every JavaScript object has these keys.
  '__proto__',
  'constructor',
  // Characters with a meaning in SQL, format strings and shell patterns.
  `* '"%s]`,
  'null',
  '1e999',
  LONG_NUMBER,
  // Deeper than the recursion limit of many JSON parsers.
  '['.repeat(5000),
];

/** Bounds the duration of a check for an application with many or long sample values. */
const MAX_VARIANTS = 200;

/** The replacements of one word. JSON needs escapes to reach the application's own parser. */
function replacementsOf(word: string, is_json: boolean): string[] {
  // The first exceeds 64 bits, and the last is a digit that is not decimal.
  if (/^\d+$/.test(word)) return ['9'.repeat(20), LONG_NUMBER, '\u00b2'];
  const suffixes = is_json ? [LONE_SURROGATE, '\\ud83c', '\\u0000'] : [LONE_SURROGATE, '\u0000'];
  return [...suffixes.map((suffix) => word + suffix), '__proto__'];
}

/** Changes one word at a time, so that the rest passes the application's validation. Member names stay. */
function variantsOf(sample: string): string[] {
  const is_json = /^\s*[[{]/.test(sample);
  return [...sample.matchAll(/\b\w+\b(?!"\s*:)/g)].flatMap(({ 0: word, index }) =>
    replacementsOf(word, is_json).map(
      (replacement) => sample.slice(0, index) + replacement + sample.slice(index + word.length),
    ),
  );
}

/** Returns the unusual values, and variants of the application's valid `samples` that contain such parts. */
export function unusualValues(samples: readonly string[]): string[] {
  const variants = [...new Set(samples.flatMap(variantsOf))];
  return [...UNUSUAL_VALUES, ...variants.slice(0, MAX_VARIANTS)];
}
