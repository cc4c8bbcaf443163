/** The form in which nodes exchange and store a fingerprint: `KIND:HASH:PARTS` (spec.md, "Audits"). */
import { createHash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import { forEachInSlices } from '../../common/slices.js';
import type { PendingAction } from '../../core/types/pending-action.js';
import type { Fingerprint } from '../../snapshots/fingerprint/fingerprint.js';

/** Stands for a file that has failed its integrity check. */
export const DAMAGED = 'damaged';

const HASH_DIGITS = 24;

/** A greeting has room for this many parts. With more tables, several share one. */
const MAX_PARTS = 16;
const PART_DIGITS = 4;

/** Only for these kinds does a difference prove that the states differ. */
const EXACT_KINDS: readonly string[] = ['digest', 'sqlite'];

export type Comparison = 'equal' | 'different' | 'incomparable';

/** A fingerprint in its exchanged form, with the names of its parts, which only the node itself needs. */
export interface NamedFingerprint {
  readonly text: string;
  readonly names: readonly (readonly string[])[];
}

function digestOf(text: string, digits: number): string {
  return createHash('sha256').update(text).digest('hex').slice(0, digits);
}

/** An action's key covers its contents. The sum is independent of their order. */
export async function sumOfActions(open: readonly PendingAction[]): Promise<number> {
  let sum = 0;
  await forEachInSlices(open, ({ key }) => {
    sum += crc32(key);
  });
  return sum;
}

/** Combines the fingerprint of the application's file with the `sumOfActions` of those that were pending. */
export function nameFingerprint(fingerprint: Fingerprint, actions_sum: number): NamedFingerprint {
  if (fingerprint.kind === 'damaged') return { text: DAMAGED, names: [] };
  const groups = [...Map.groupBy(fingerprint.parts, (_, i) => i % MAX_PARTS).values()];
  const parts = groups.map((group) => digestOf(group.map(({ hash }) => hash).join(), PART_DIGITS));
  const hash = digestOf(`${fingerprint.hash} ${actions_sum}`, HASH_DIGITS);
  return {
    text: `${fingerprint.kind}:${hash}:${parts.join('')}`,
    names: groups.map((group) => group.map(({ name }) => name)),
  };
}

/** An empty text, or `DAMAGED`, is comparable with none. */
export function compare(one: string, other: string): Comparison {
  const [kind = '', hash] = one.split(':');
  const [other_kind, other_hash] = other.split(':');
  if (hash === undefined || other_hash === undefined || kind !== other_kind) return 'incomparable';
  if (hash === other_hash) return 'equal';
  return EXACT_KINDS.includes(kind) ? 'different' : 'incomparable';
}

/** The names of the parts that differ. The first part is the schema, without which the others do not correspond. */
export function differingParts({ text, names }: NamedFingerprint, reference: string): string[] {
  const partOf = (fingerprint: string, i: number): string | undefined =>
    fingerprint.split(':')[2]?.slice(i * PART_DIGITS, (i + 1) * PART_DIGITS);
  const differing = names.filter((_, i) => partOf(text, i) !== partOf(reference, i));
  const has_other_parts = text.length !== reference.length;
  return has_other_parts ? (names[0]?.slice(0, 1) ?? []) : differing.flat();
}
