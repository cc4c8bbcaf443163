import type { Entry } from '../types/ids.js';

const PAGE_ENTRIES = 256;

/** `first` of a page that is not in the table. No entry matches it. */
const NOWHERE = -PAGE_ENTRIES;

/** The values for the entries from `first` on. */
interface Page<V> {
  first: number;
  /** Indexed by `entry - first`. The array grows only as far as the highest index that was set. */
  readonly values: (V | undefined)[];
  /** Number of values present. */
  size: number;
}

const NO_PAGE: Page<never> = { first: NOWHERE, values: [], size: 0 };

/**
 * A map keyed by log entries, or other increasing numbers, that are added and removed roughly in order. A
 * lagging node holds the entries around its commit index and, possibly millions of entries ahead, the current
 * proposals. So the map is a table of pages, typically with two hot pages; a page exists while it is
 * non-empty. A built-in Map would work, but it is rehashed constantly under this load and is much slower.
 */
export class EntryMap<V extends object | string | number | null, K extends number = Entry> {
  readonly #pages = new Map<number, Page<V>>();
  /** The two most recently used pages, which serve almost every lookup. */
  #last: Page<V> = NO_PAGE;
  #other: Page<V> = NO_PAGE;
  /** An empty page kept for reuse. */
  #spare: Page<V> | undefined;
  #size = 0;

  constructor(pairs: Iterable<readonly [K, V]> = []) {
    for (const [entry, value] of pairs) this.set(entry, value);
  }

  get size(): number {
    return this.#size;
  }

  has(entry: K): boolean {
    return this.get(entry) !== undefined;
  }

  get(entry: K): V | undefined {
    const page = this.#find(entry);
    return page?.values[entry - page.first];
  }

  set(entry: K, value: V): this {
    const page = this.#find(entry) ?? this.#add(entry);
    const place = entry - page.first;
    if (page.values[place] === undefined) {
      page.size++;
      this.#size++;
    }
    page.values[place] = value;
    return this;
  }

  delete(entry: K): boolean {
    const page = this.#find(entry);
    if (page === undefined) return false;
    const place = entry - page.first;
    if (page.values[place] === undefined) return false;
    page.values[place] = undefined;
    page.size--;
    this.#size--;
    if (page.size === 0) this.#remove(page);
    return true;
  }

  clear(): void {
    for (const page of this.#pages.values()) page.first = NOWHERE;
    this.#pages.clear();
    this.#size = 0;
  }

  /** Copies the map, much faster than inserting every pair into a new one. */
  copy(): EntryMap<V, K> {
    const copy = new EntryMap<V, K>();
    for (const [no, { first, values, size }] of this.#pages) {
      copy.#pages.set(no, { first, values: values.slice(), size });
    }
    copy.#size = this.#size;
    return copy;
  }

  /** Iterates over the current keys and their values, in log order. */
  *[Symbol.iterator](): IterableIterator<[K, V]> {
    for (const entry of this.keys()) yield [entry, this.get(entry) as V];
  }

  /** The current keys, in log order. */
  keys(): K[] {
    const keys: K[] = [];
    const pages = [...this.#pages.values()].sort((a, b) => a.first - b.first);
    for (const { first, values } of pages) {
      for (let i = 0; i < values.length; i++) if (values[i] !== undefined) keys.push((first + i) as K);
    }
    return keys;
  }

  /** The current values, in log order. */
  values(): V[] {
    return this.keys().map((entry) => this.get(entry) as V);
  }

  /** Used when an entire state is serialized. */
  toJSON(): [K, V][] {
    return [...this];
  }

  #find(entry: K): Page<V> | undefined {
    return isOn(this.#last, entry) ? this.#last : this.#turnTo(entry);
  }

  #turnTo(entry: K): Page<V> | undefined {
    if (this.#size === 0) return undefined;
    const found = isOn(this.#other, entry) ? this.#other : this.#pages.get(pageOf(entry));
    if (found !== undefined) this.#use(found);
    return found;
  }

  #use(page: Page<V>): void {
    this.#other = this.#last;
    this.#last = page;
  }

  #add(entry: K): Page<V> {
    const page = this.#spare ?? { first: NOWHERE, values: [], size: 0 };
    this.#spare = undefined;
    page.first = pageOf(entry) * PAGE_ENTRIES;
    this.#pages.set(pageOf(entry), page);
    this.#use(page);
    return page;
  }

  #remove(page: Page<V>): void {
    this.#pages.delete(page.first / PAGE_ENTRIES);
    page.first = NOWHERE;
    this.#spare = page;
  }
}

function isOn(page: Page<unknown>, entry: number): boolean {
  return entry >= page.first && entry < page.first + PAGE_ENTRIES;
}

function pageOf(entry: number): number {
  return Math.floor(entry / PAGE_ENTRIES);
}
