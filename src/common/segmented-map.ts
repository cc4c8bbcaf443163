/**
 * A map in insertion order for up to millions of entries. V8 rehashes a whole `Map` in one step, when it grows or
 * has many deleted entries, which takes over 100 ms for a million. This class consists of smaller ones.
 *
 * Invariants:
 *
 * - A key is in at most one segment, and new keys go to the newest, so the segments are in insertion order.
 * - Only the newest segment may be empty. A lookup tries each, and a map that has never been large has only one.
 * - As with a `Map`, an iterator remains valid while entries are added and deleted.
 */

/** Rehashing this many entries takes 10 to 20 ms. */
const SEGMENT_ENTRIES = 2 ** 17;

export class SegmentedMap<Key, Value> implements ReadonlyMap<Key, Value> {
  #newest = new Map<Key, Value>();
  readonly #segments = new Set([this.#newest]);
  #size = 0;

  constructor(private readonly segment_entries = SEGMENT_ENTRIES) {}

  get size(): number {
    return this.#size;
  }

  #segmentOf(key: Key): Map<Key, Value> | undefined {
    for (const segment of this.#segments) if (segment.has(key)) return segment;
    return undefined;
  }

  has(key: Key): boolean {
    return this.#segmentOf(key) !== undefined;
  }

  get(key: Key): Value | undefined {
    return this.#segmentOf(key)?.get(key);
  }

  set(key: Key, value: Value): void {
    const segment = this.#segmentOf(key);
    if (segment !== undefined) {
      segment.set(key, value);
      return;
    }
    if (this.#newest.size >= this.segment_entries) {
      this.#newest = new Map();
      this.#segments.add(this.#newest);
    }
    this.#newest.set(key, value);
    this.#size++;
  }

  delete(key: Key): void {
    const segment = this.#segmentOf(key);
    if (segment === undefined) return;
    segment.delete(key);
    this.#size--;
    if (segment.size === 0 && segment !== this.#newest) this.#segments.delete(segment);
  }

  clear(): void {
    for (const segment of this.#segments) segment.clear();
    this.#segments.clear();
    this.#segments.add(this.#newest);
    this.#size = 0;
  }

  /** Returns the values. This is several times faster than iterating over them. */
  toArray(): Value[] {
    const parts = [...this.#segments].map((segment) => [...segment.values()]);
    return new Array<Value>().concat(...parts);
  }

  *entries(): MapIterator<[Key, Value]> {
    for (const segment of this.#segments) yield* segment;
  }

  *keys(): MapIterator<Key> {
    for (const segment of this.#segments) yield* segment.keys();
  }

  *values(): MapIterator<Value> {
    for (const segment of this.#segments) yield* segment.values();
  }

  [Symbol.iterator](): MapIterator<[Key, Value]> {
    return this.entries();
  }

  forEach(visit: (value: Value, key: Key, map: ReadonlyMap<Key, Value>) => void): void {
    for (const [key, value] of this) visit(value, key, this);
  }
}
