/**
 * The exactly-once table of keyed requests (spec.md, "Keyed requests"). Such a request belongs to no session:
 * its id and number are a hash of a key that the client chose. The table retains the latest keys, in log order.
 *
 * Keys are added to the current generation. A full generation never changes, and the oldest is dropped as a
 * whole. So a copy of the table shares all but one generation, and no operation grows with the table.
 */
import type { Decree, Request } from '../types/decree.js';
import type { Entry } from '../types/ids.js';
import { KEYS_PER_GENERATION, RETAINED_KEYS } from '../types/limits.js';
import type { SavedKey } from '../types/snapshot.js';
import { valueDigest } from '../types/value-digest.js';

type Generation = ReadonlyMap<string, SavedKey>;

export interface KeyTable {
  /** Oldest first. */
  full: readonly Generation[];
  current: Map<string, SavedKey>;
}

const MAX_FULL_GENERATIONS = RETAINED_KEYS / KEYS_PER_GENERATION;

/** `saved` is in log order. */
export function newKeyTable(saved: Iterable<SavedKey> = []): KeyTable {
  const table: KeyTable = { full: [], current: new Map() };
  for (const key of saved) addKey(table, key);
  return table;
}

export function copyKeyTable({ full, current }: KeyTable): KeyTable {
  return { full, current: new Map(current) };
}

export function countKeys({ full, current }: KeyTable): number {
  return full.length * KEYS_PER_GENERATION + current.size;
}

/** Captures the keys in log order. Later changes of the table do not affect the result. */
export function saveKeys(table: KeyTable): Iterable<SavedKey> {
  const { full, current } = copyKeyTable(table);
  return {
    *[Symbol.iterator](): Generator<SavedKey, void> {
      for (const generation of [...full, current]) yield* generation.values();
    },
  };
}

export function findKey(
  { full, current }: KeyTable,
  request: Pick<Request, 'id' | 'no'>,
): SavedKey | undefined {
  const name = nameOf(request);
  return current.get(name) ?? full.findLast((generation) => generation.has(name))?.get(name);
}

/** Records that a request that is not in the table was executed at `entry`. */
export function recordKey(table: KeyTable, decree: Decree, entry: Entry): void {
  addKey(table, { name: nameOf(decree), entry, value_digest: valueDigest(decree.value) });
}

export function addKey(table: KeyTable, key: SavedKey): void {
  table.current.set(key.name, key);
  if (table.current.size < KEYS_PER_GENERATION) return;
  table.full = [...table.full, table.current].slice(-MAX_FULL_GENERATIONS);
  table.current = new Map();
}

function nameOf({ id, no }: Pick<Request, 'id' | 'no'>): string {
  return `${id}:${no}`;
}
