import { EntryMap } from '../core/collections/entry-map.js';
import { EntrySet } from '../core/collections/entry-set.js';
import { ResponseCache } from '../core/collections/response-cache.js';
import { configurationOf } from '../core/types/configuration.js';
import { decreeOf, type Decree, type Request } from '../core/types/decree.js';
import { MESSAGE_NAMES, MESSAGES, MessageType, type Message } from '../core/types/message.js';
import { decreeOfSystemEntry, systemEntryOf } from '../core/types/system-entry.js';
import { REDACTED_DIGEST } from '../core/types/value-digest.js';
import { textOf, type Value } from '../core/types/value.js';

/**
 * The JSON form of the core's data. null represents undefined, and an object whose only key starts with `$`
 * represents a non-plain value (`Tagged`). New fields of states and events are packed without any change
 * here.
 */
export type Packed = null | boolean | number | string | readonly Packed[] | PackedObject;
export interface PackedObject {
  readonly [name: string]: Packed;
}

/** The encodings of non-plain values. */
export interface Tagged {
  readonly $map?: readonly (readonly [Packed, Packed])[];
  readonly $set?: readonly Packed[];
  /** An EntryMap. */
  readonly $entries?: readonly (readonly [number, Packed])[];
  readonly $bits?: readonly number[];
  /** A ResponseCache. */
  readonly $answers?: readonly (readonly [number, Packed])[];
  /** A raw value. */
  readonly $late?: string;
  /** A reference to an earlier object by its number, which preserves shared identity. */
  readonly $ref?: number;
}

/** Maps a value to its replacement. Equal values get equal replacements. */
export type Redact = (value: string) => string;

/** Message fields that are never recorded. A token is a secret, and the core does not read it. */
const SECRETS: ReadonlySet<string> = new Set(['token']);

const UNREDACTED: Redact = (value) => value;

/** Packs a state or an event. */
export function pack(data: unknown, redact?: Redact): Packed {
  return new Packer(redact).pack(data, '');
}

class Packer {
  /** Objects, numbered in order of first visit. */
  readonly #known = new Map<object, number>();

  constructor(private readonly redact: Redact = UNREDACTED) {}

  /** `name` is the property name under which `data` is stored. */
  pack(data: unknown, name: string): Packed {
    if (typeof data === 'string') return name === 'value' ? this.redact(data) : data;
    // A short value could be guessed from its digest.
    if (name === 'value_digest' && this.redact !== UNREDACTED) return REDACTED_DIGEST;
    if (typeof data !== 'object' || data === null) return (data as Packed | undefined) ?? null;
    if (Array.isArray(data)) return data.map((one) => this.pack(one, name));
    if (name === 'message') return this.#message(data as Message);
    if (name === 'request') return requestIn(data as Request);
    if (Symbol.iterator in data) return this.#many(data as Iterable<unknown>, name);
    // Responses to reads and entries are bare values, not decrees.
    if (name === 'value') return { $late: this.redact(textOf(data as Value)) };
    const known = this.#known.get(data);
    if (known !== undefined) return { $ref: known };
    this.#known.set(data, this.#known.size);
    if ('noset' in data && 'value' in data) return this.#decree(data as Decree);
    return this.#object(data);
  }

  #object(data: object): PackedObject {
    const is_report = 'round' in data && 'request' in data;
    const packed = Object.entries(data).map(([name, held]: [string, unknown]): [string, Packed] => {
      const is_logged = is_report && name === 'value' && typeof held === 'string';
      return [name, is_logged ? this.#valueOf(data.request as Request, held) : this.pack(held, name)];
    });
    return Object.fromEntries(packed);
  }

  #decree(decree: Decree): PackedObject {
    const value = this.#valueOf(decree, decree.value);
    return { ...requestIn(decree), value, ...lateIn(decree) };
  }

  /**
   * Configuration and system entries are not user data and are needed for replay, so only a call's response
   * in them is redacted.
   */
  #valueOf(request: Request, value: Value): string {
    const text = textOf(value);
    const decree = decreeOf(request, text);
    if (configurationOf(decree) !== undefined) return text;
    const own = systemEntryOf(decree);
    if (own === undefined) return this.redact(text);
    const { answer } = own;
    return answer === undefined
      ? text
      : textOf(decreeOfSystemEntry({ ...own, answer: this.redact(answer) }).value);
  }

  #message(message: Message): PackedObject {
    const packed: Record<string, Packed> = { type: message.type };
    for (const name of Object.keys(MESSAGES[MESSAGE_NAMES[message.type] ?? 'Empty'])) {
      const held: unknown = Reflect.get(message, name);
      if (held === undefined || SECRETS.has(name)) continue;
      // A client request with a number and no id looks like a configuration entry but is not one.
      const is_logged = message.type === MessageType.AcceptRequest || message.type === MessageType.Accepted;
      if (name !== 'value') packed[name] = this.pack(held, name);
      else if (is_logged) packed[name] = this.#valueOf(message.request, message.value);
      else packed[name] = this.redact(textOf(held as Value));
    }
    return { ...packed, ...lateIn(message) };
  }

  #many(data: Iterable<unknown>, name: string): Packed {
    const pairs = (all: Iterable<readonly [unknown, unknown]>): [Packed, Packed][] =>
      Array.from(all, ([key, held]) => [this.pack(key, ''), this.pack(held, '')]);
    if (data instanceof Map) return { $map: pairs(data) };
    if (data instanceof Set) return { $set: Array.from(data, (one) => this.pack(one, '')) };
    if (data instanceof EntryMap) return { $entries: pairs(data) };
    if (data instanceof EntrySet) return { $bits: [...data] };
    if (data instanceof ResponseCache) return { $answers: this.#responses(data) };
    // The iterables of a snapshot, which are read once: sessions, or responses with their entries.
    const is_answers = name === 'answers';
    return Array.from(data, (one) =>
      is_answers ? (one as unknown[]).map((part) => this.pack(part, 'value')) : this.pack(one, ''),
    );
  }

  #responses(answers: ResponseCache): [number, Packed][] {
    return Array.from(answers, ([entry, value]) => {
      if (value === undefined) return [entry, null];
      const text = this.redact(textOf(value));
      return [entry, answers.isRaw(entry) ? { $late: text } : text];
    });
  }
}

function requestIn({ id, no, noset }: Request): PackedObject {
  return { id, no, noset };
}

/** Marks a raw value, because the core measures its length differently. */
function lateIn(data: object): { readonly late?: true } {
  return 'value' in data && typeof data.value === 'object' ? { late: true } : {};
}
