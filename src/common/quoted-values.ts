/**
 * Hides the requests and responses that a status quotes from clients that may not read the log. The finished JSON is
 * filtered, because the description of a difference arrives as text in the greetings of peers.
 */

/**
 * The texts of `describe` in `standby.ts`, of `describeInvalidResponse`, and of SQLite's integrity check, which
 * names a damaged row by its integer key. The first group has no value.
 */
const QUOTATIONS = [
  /(; the first difference is at entry [\d,]+).*/s,
  /(sent an invalid response to (?:entry \d+|a read)) \(.*\)/s,
  /(: Rowid) -?\d+/g,
  /(\brow) -?\d+(?= missing from index| of index| values differ)/g,
];

/** Reduces each difference and each invalid response in a JSON text to its entry. */
export function withoutQuotedValues(json: string): string {
  return JSON.stringify(JSON.parse(json, reduce));
}

function reduce(key: string, value: unknown): unknown {
  if (typeof value === 'string') {
    return QUOTATIONS.reduce((text, pattern) => text.replace(pattern, '$1'), value);
  }
  // A `Divergence`. Even its digest would confirm a guessed response.
  const is_difference = key === 'first' && typeof value === 'object' && value !== null && 'entry' in value;
  return is_difference ? { entry: value.entry } : value;
}
