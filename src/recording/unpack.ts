import { EntryMap } from '../core/collections/entry-map.js';
import { EntrySet } from '../core/collections/entry-set.js';
import { ResponseCache } from '../core/collections/response-cache.js';
import { entry as entryOf, type Entry } from '../core/types/ids.js';
import { rawValue, textOf, type Value } from '../core/types/value.js';
import type { Packed, PackedObject, Tagged } from './pack.js';

/** The inverse of `pack`. */
export function unpack(packed: Packed): unknown {
  return new Unpacker().unpack(packed, '');
}

class Unpacker {
  /** Objects in order of first visit, numbered as in the packer. */
  readonly #known: unknown[] = [];

  unpack(packed: Packed, name: string): unknown {
    if (packed === null) return undefined;
    if (typeof packed !== 'object') return packed;
    if (isList(packed)) return packed.map((one) => this.unpack(one, name));
    if (name === 'message') return this.#object(packed);
    if (name === 'request') return { ...packed };
    const [first = ''] = Object.keys(packed);
    if (first.startsWith('$')) return this.#tagged(packed);
    const place = this.#known.push(undefined) - 1;
    const made = this.#object(packed);
    this.#known[place] = made;
    return made;
  }

  #object({ late, ...packed }: PackedObject): object {
    const made = this.#plain(packed);
    return late === true ? withRawValue(made as { readonly value: Value }) : made;
  }

  #plain(packed: PackedObject): object {
    return Object.fromEntries(Object.entries(packed).map(([name, held]) => [name, this.unpack(held, name)]));
  }

  #tagged(packed: Tagged): unknown {
    const pairs = <Key>(all: readonly (readonly [Packed, Packed])[]): [Key, object][] =>
      all.map(([key, held]) => [this.unpack(key, '') as Key, this.unpack(held, '') as object]);
    if (packed.$map !== undefined) return new Map(pairs(packed.$map));
    if (packed.$set !== undefined) return new Set(packed.$set.map((one) => this.unpack(one, '')));
    if (packed.$bits !== undefined) return bitsOf(packed.$bits);
    if (packed.$answers !== undefined) return new ResponseCache(packed.$answers.map(answerIn));
    if (packed.$late !== undefined) return rawValue(packed.$late);
    if (packed.$ref !== undefined) return this.#known[packed.$ref];
    if (packed.$entries === undefined) throw new TypeError(`unknown tag ${Object.keys(packed)[0] ?? ''}`);
    return new EntryMap(pairs<Entry>(packed.$entries));
  }
}

function isList(packed: Packed): packed is readonly Packed[] {
  return Array.isArray(packed);
}

function bitsOf(entries: readonly number[]): EntrySet {
  const set = new EntrySet();
  for (const entry of entries) set.add(entryOf(entry));
  return set;
}

function answerIn([entry, held]: readonly [number, Packed]): [Entry, Value | undefined] {
  return [entryOf(entry), unpack(held) as Value | undefined];
}

/** Copies a decree or message, converting its value to a raw one. */
export function withRawValue<Holder extends { readonly value: Value }>(value: Holder): Holder {
  return { ...value, value: rawValue(textOf(value.value)) };
}
