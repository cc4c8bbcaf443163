import { EntryMap } from '../core/collections/entry-map.js';
import { EntrySet } from '../core/collections/entry-set.js';
import { ResponseCache } from '../core/collections/response-cache.js';
import { configurationOf } from '../core/types/configuration.js';
import { decreeOf, type Decree, type Request } from '../core/types/decree.js';
import { MESSAGE_NAMES, MESSAGES, MessageType, type Message } from '../core/types/message.js';
import { decreeOfSystemEntry, systemEntryOf } from '../core/types/system-entry.js';
import { textOf, type Value } from '../core/types/value.js';

/**
 * Anything that JSON holds, for what the core holds: null stands for what is undefined, and an object whose only name begins
 * with `$` for what isn't plain (`Tagged`). A new field of a state or an event is packed without a word about it here.
 */
export type Packed = null | boolean | number | string | readonly Packed[] | PackedObject;
export interface PackedObject {
  readonly [name: string]: Packed;
}

/** What stands for things that aren't plain. */
export interface Tagged {
  readonly $map?: readonly (readonly [Packed, Packed])[];
  readonly $set?: readonly Packed[];
  /** An EntryMap, behind a number that older releases read. */
  readonly $entries?: readonly [number, ...(readonly [number, Packed])[]];
  /** The same, in recordings of older releases. */
  readonly $pages?: readonly (readonly [number, Packed])[];
  readonly $bits?: readonly number[];
  /** AnswerCache. */
  readonly $answers?: readonly (readonly [number, Packed])[];
  /** A raw value. */
  readonly $late?: string;
  /** An object that was there before, by its number: what was shared is shared again. */
  readonly $ref?: number;
}

/** What older releases want to know of an EntryMap: a power of two. */
const MAX_SLOTS = 16_384;

/** What may be put in the place of a value; the same for the same. */
export type Redact = (value: string) => string;

/** Fields of messages that are never recorded: a token is a secret, and the core doesn't look at it. */
const SECRETS: ReadonlySet<string> = new Set(['token']);

/** Packs a state or an event. */
export function pack(thing: unknown, redact?: Redact): Packed {
  return new Packer(redact).pack(thing, '');
}

class Packer {
  /** Objects by the order in which they were come to. */
  readonly #known = new Map<object, number>();

  constructor(private readonly redact: Redact = (value) => value) {}

  /** `name`: under which it stands. */
  pack(thing: unknown, name: string): Packed {
    if (typeof thing === 'string') return name === 'value' ? this.redact(thing) : thing;
    if (typeof thing !== 'object' || thing === null) return (thing as Packed | undefined) ?? null;
    if (Array.isArray(thing)) return thing.map((one) => this.pack(one, name));
    if (name === 'message') return this.#message(thing as Message);
    if (name === 'request') return requestIn(thing as Request);
    if (Symbol.iterator in thing) return this.#many(thing as Iterable<unknown>, name);
    // Who answers a read or an entry says a value, and no decree.
    if (name === 'value') return { $late: this.redact(textOf(thing as Value)) };
    const known = this.#known.get(thing);
    if (known !== undefined) return { $ref: known };
    this.#known.set(thing, this.#known.size);
    if ('noset' in thing && 'value' in thing) return this.#decree(thing as Decree);
    return this.#object(thing);
  }

  #object(thing: object): PackedObject {
    const isReport = 'round' in thing && 'request' in thing;
    const packed = Object.entries(thing).map(([name, held]: [string, unknown]): [string, Packed] => {
      const isLogged = isReport && name === 'value' && typeof held === 'string';
      return [name, isLogged ? this.#valueOf(thing.request as Request, held) : this.pack(held, name)];
    });
    return Object.fromEntries(packed);
  }

  #decree(decree: Decree): PackedObject {
    const value = this.#valueOf(decree, decree.value);
    return { ...requestIn(decree), value, ...lateIn(decree) };
  }

  /** What the log says about the cluster itself is no user's value, and without it nobody could go on. */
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
      // What a client asks for with a number alone looks like a configuration, and isn't one.
      const isLogged = message.type === MessageType.AcceptRequest || message.type === MessageType.Accepted;
      if (name !== 'value') packed[name] = this.pack(held, name);
      else if (isLogged) packed[name] = this.#valueOf(message.request, message.value);
      else packed[name] = this.redact(textOf(held as Value));
    }
    return { ...packed, ...lateIn(message) };
  }

  #many(thing: Iterable<unknown>, name: string): Packed {
    const pairs = (all: Iterable<readonly [unknown, unknown]>): [Packed, Packed][] =>
      Array.from(all, ([key, held]) => [this.pack(key, ''), this.pack(held, '')]);
    if (thing instanceof Map) return { $map: pairs(thing) };
    if (thing instanceof Set) return { $set: Array.from(thing, (one) => this.pack(one, '')) };
    if (thing instanceof EntryMap) return { $entries: [MAX_SLOTS, ...pairs(thing)] };
    if (thing instanceof EntrySet) return { $bits: [...thing] };
    if (thing instanceof ResponseCache) return { $answers: this.#given(thing) };
    // Of a snapshot, which is read once: sessions, or answers with their entries.
    const isAnswers = name === 'answers';
    return Array.from(thing, (one) =>
      isAnswers ? (one as unknown[]).map((part) => this.pack(part, 'value')) : this.pack(one, ''),
    );
  }

  #given(answers: ResponseCache): [number, Packed][] {
    return Array.from(answers, ([entry, value]) => {
      if (value === undefined) return [entry, null];
      return [entry, answers.isRaw(entry) ? { $late: this.redact(value) } : this.redact(value)];
    });
  }
}

function requestIn({ id, no, noset }: Request): PackedObject {
  return { id, no, noset };
}

/** What is said beside the text of a value that is raw: the core counts its length in another way. */
function lateIn(thing: object): { readonly late?: true } {
  return 'value' in thing && typeof thing.value === 'object' ? { late: true } : {};
}
