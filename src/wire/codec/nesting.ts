/**
 * Limits nesting before the text is parsed. No message needs more than three levels, and later code,
 * including libraries, may traverse the parsed value recursively (spec.md, "Limits").
 */

/**
 * Maximum nesting depth of objects and arrays. Ten times the protocol's depth, to leave room for extensions.
 */
export const MAX_NESTING = 32;

const QUOTE = 0x22;
const BACKSLASH = 0x5c;

/** Fast check of whether the text has enough opening brackets to exceed the limit, which is rare. */
function mayNestTooDeep(text: string): boolean {
  let brackets = 0;
  for (let at = text.indexOf('{'); at >= 0; at = text.indexOf('{', at + 1)) brackets++;
  for (let at = text.indexOf('['); at >= 0; at = text.indexOf('[', at + 1)) brackets++;
  return brackets > MAX_NESTING;
}

/** Whether `text` nests deeper than MAX_NESTING. Brackets in strings are ignored. */
export function nestsTooDeep(text: string): boolean {
  if (!mayNestTooDeep(text)) return false;
  let depth = 0;
  for (let i = 0; i < text.length; i++) {
    switch (text.charCodeAt(i)) {
      case QUOTE: {
        i = closingQuote(text, i);
        if (i < 0) return false; // JSON.parse rejects an unterminated string
        break;
      }
      case 0x5b: // [
      case 0x7b: // {
        depth++;
        if (depth > MAX_NESTING) return true;
        break;
      case 0x5d: // ]
      case 0x7d: // }
        depth--;
        break;
    }
  }
  return false;
}

/**
 * Returns the offset of the closing quote, or −1. Searches from quote to quote, because values can be long.
 */
export function closingQuote(text: string, opening: number): number {
  let closing = text.indexOf('"', opening + 1);
  while (closing >= 0 && isEscaped(text, closing)) closing = text.indexOf('"', closing + 1);
  return closing;
}

/** Whether an odd number of backslashes precedes `at`. The string's opening quote bounds the search. */
function isEscaped(text: string, at: number): boolean {
  let start = at;
  while (text.charCodeAt(start - 1) === BACKSLASH) start--;
  return (at - start) % 2 === 1;
}
