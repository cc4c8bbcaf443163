import type { Fingerprint } from './fingerprint.js';

export type IntactFingerprint = Exclude<Fingerprint, { readonly kind: 'damaged' }>;

export type StateComparison =
  | { readonly outcome: 'equal' | 'not-compared' }
  /** `where` completes "the states differ in …". */
  | { readonly outcome: 'different'; readonly where: string };

/** Explains the outcome `not-compared`. */
export const NOT_COMPARED_REASON =
  'the bytes of the snapshots differ, which they may for equal states. Supply `digest`, or save a SQLite database';

/** One cause can affect every table, and the first few suffice to find it. */
const MAX_NAMED_PARTS = 5;

export function compareStates(first: IntactFingerprint, second: IntactFingerprint): StateComparison {
  if (first.kind !== second.kind) return { outcome: 'not-compared' };
  if (first.hash === second.hash) return { outcome: 'equal' };
  if (first.kind === 'bytes') return { outcome: 'not-compared' };
  if (first.kind === 'digest') return { outcome: 'different', where: "the application's digest" };
  const a = hashesOf(first);
  const b = hashesOf(second);
  const names = [...new Set([...a.keys(), ...b.keys()])].filter((name) => a.get(name) !== b.get(name));
  const more = names.length > MAX_NAMED_PARTS ? ` and ${names.length - MAX_NAMED_PARTS} more` : '';
  return { outcome: 'different', where: `${names.slice(0, MAX_NAMED_PARTS).join(', ')}${more}` };
}

function hashesOf({ parts }: IntactFingerprint): Map<string, string> {
  return new Map(parts.map(({ name, hash }) => [name, hash]));
}
