/**
 * Fast decoding of long JSON strings. JSON.parse inspects every character. If few characters are escaped,
 * searching for them is several times faster.
 */

/** Shorter strings are faster with JSON.parse. */
const LONG = 1024;

/** So are strings with more than `FEW` backslashes plus one per `RARE` characters, such as JSON documents. */
const FEW = 12;
const RARE = 256;

const CONTROLS = Array.from({ length: 0x20 }, (_, code) => String.fromCharCode(code));

/** V8 stores strings without such characters as one-byte strings, for which this test takes constant time. */
const BEYOND_LATIN = /[^\0-\xff]/;

/** Whether only quotes and backslashes need escaping. May return false negatives. */
export function isPrintable(text: string): boolean {
  return !BEYOND_LATIN.test(text) && !CONTROLS.some((control) => text.includes(control));
}

export function isLong(text: string): boolean {
  return text.length >= LONG;
}

function isRare(text: string, character: string): boolean {
  let at = text.indexOf(character);
  for (let left = FEW + text.length / RARE; at >= 0 && left > 0; left--) at = text.indexOf(character, at + 1);
  return at < 0;
}

/**
 * Equivalent to JSON.parse for a string literal written by JSON.stringify or a node. Throws if it is
 * truncated.
 */
export function unquote(literal: string): string {
  if (isLong(literal) && literal.endsWith('"') && isRare(literal, '\\')) {
    const parts = literal.slice(1, -1).split('\\"');
    // A single part would not be copied and would retain the entire input string.
    if (parts.length > 1 && !parts.some((part) => part.includes('"') || part.includes('\\'))) {
      return parts.join('"');
    }
  }
  return JSON.parse(literal) as string;
}
