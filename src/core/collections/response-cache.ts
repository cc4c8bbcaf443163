import { EntryMap } from './entry-map.js';
import { entry as entryOf, type Entry } from '../types/ids.js';
import { ANSWER_OVERHEAD_LENGTH, RETAINED_ANSWER_LENGTH } from '../types/limits.js';
import type { CachedResponse } from '../types/snapshot.js';
import type { RawValue, Value } from '../types/value.js';

/**
 * The application's latest answers, for clients that ask again, up to RETAINED_ANSWER_LENGTH (spec.md, "Responses"). There
 * may be a hundred thousand, of which hardly one is looked at again: what came as bytes stays bytes, which the platform
 * needn't look through again and again to find out that they are still wanted.
 */
export class ResponseCache {
  /** By entry: a text, where one stands in `#texts`, or null for an answer that was too large to be passed on. */
  #answers = new EntryMap<string | number | null>();
  #texts = new TextPages();
  /** Digests of what answers wish, where they wish something: by that, too, other nodes see whether their applications answer alike. */
  #wishes = new EntryMap<number>();
  #length = 0;
  /** No answer is to an entry below this. */
  #from = entryOf(0);
  /** Nor to this one, or one above. */
  #to = entryOf(0);

  constructor(answers: Iterable<readonly [Entry, Value | undefined, number?]> = []) {
    for (const [entry, answer, wishes] of answers) this.keep(entry, answer, wishes);
  }

  /** How many are kept. */
  get size(): number {
    return this.#answers.size;
  }

  /** Of all that are kept, each with its overhead. */
  get length(): number {
    return this.#length;
  }

  /** No answer is kept to an entry below this. */
  get from(): Entry {
    return this.#from;
  }

  /** Nor to this one, or one above. */
  get to(): Entry {
    return this.#to;
  }

  has(entry: Entry): boolean {
    return this.#answers.has(entry);
  }

  /** The answer to an entry; undefined if it was too large to be passed on, or isn't kept. */
  get(entry: Entry): string | undefined {
    const kept = this.#answers.get(entry);
    return typeof kept === 'number' ? this.#texts.read(kept) : (kept ?? undefined);
  }

  /** A digest of what the answer to an entry wishes; 0: nothing. */
  wishesOf(entry: Entry): number {
    return this.#wishes.get(entry) ?? 0;
  }

  /** The JSON text of an answer that is kept as the bytes that it came in; undefined for any other. */
  textOf(entry: Entry): Uint8Array | undefined {
    const kept = this.#answers.get(entry);
    return typeof kept === 'number' ? this.#texts.text(kept) : undefined;
  }

  /** Keeps the answer to an entry that has none, and forgets the oldest ones beyond the bound. */
  keep(entry: Entry, answer: Value | undefined, wishes = 0): void {
    if (wishes !== 0) this.#wishes.set(entry, wishes);
    const kept = typeof answer === 'object' && answer.length > MAX_TEXT_BYTES ? answer.text : answer;
    this.#answers.set(entry, typeof kept === 'object' ? this.#texts.put(kept) : (kept ?? null));
    this.#length += ANSWER_OVERHEAD_LENGTH + (kept?.length ?? 0);
    this.#to = entryOf(Math.max(this.#to, entry + 1));
    this.#from = this.size === 1 ? entry : entryOf(Math.min(this.#from, entry));
    for (; this.#length > RETAINED_ANSWER_LENGTH && this.#from <= entry; this.#from = entryOf(this.#from + 1))
      this.#forget(this.#from);
  }

  /**
   * What is kept now, to be read later without having been copied: it lacks those answers that are forgotten by then, and has none
   * that have come since.
   */
  view(): ResponseCache {
    const view = new ResponseCache();
    view.#answers = this.#answers;
    view.#texts = this.#texts;
    view.#wishes = this.#wishes;
    view.#length = this.#length;
    view.#from = this.#from;
    view.#to = this.#to;
    return view;
  }

  /** Whether an answer is kept as the bytes that it came in. */
  isRaw(entry: Entry): boolean {
    return typeof this.#answers.get(entry) === 'number';
  }

  /** Forgets the answers to this entry, and to all behind it. */
  cut(entry: Entry): void {
    for (let at = Math.max(entry, this.#from); at < this.#to; at++) this.#forget(entryOf(at));
    this.#to = entryOf(Math.min(this.#to, entry));
  }

  *[Symbol.iterator](): IterableIterator<CachedResponse> {
    for (const entry of this.#answers.keys()) if (entry < this.#to) yield this.#at(entry);
  }

  /** The answers to entries below this, and from `first` on, that are kept when they are come to. */
  below(entry: Entry, first = entryOf(0)): Iterable<CachedResponse> {
    return { [Symbol.iterator]: () => this.#between(first, entry) };
  }

  *#between(first: Entry, end: Entry): Generator<CachedResponse, void> {
    for (
      let entry = entryOf(Math.max(this.#from, first));
      entry < Math.min(end, this.#to);
      entry = entryOf(entry + 1)
    ) {
      if (this.has(entry)) yield this.#at(entry);
    }
  }

  #at(entry: Entry): CachedResponse {
    const wishes = this.#wishes.get(entry);
    return wishes === undefined ? [entry, this.get(entry)] : [entry, this.get(entry), wishes];
  }

  /** For texts of whole states. */
  toJSON(): unknown[] {
    return [...this];
  }

  #forget(entry: Entry): void {
    const kept = this.#answers.get(entry);
    if (kept === undefined) return;
    const length = typeof kept === 'number' ? this.#texts.drop(kept) : (kept?.length ?? 0);
    this.#length -= ANSWER_OVERHEAD_LENGTH + length;
    this.#answers.delete(entry);
    this.#wishes.delete(entry);
  }
}

/** What every platform has beside the language. */
declare const TextDecoder: new () => { decode(bytes: Uint8Array): string };

const PAGE_BYTES = 256 * 1024;

/** In front of each text: how long it is. */
const LENGTH_BYTES = 2;
const MAX_TEXT_BYTES = 2 ** (8 * LENGTH_BYTES) - 1;

interface Page {
  readonly bytes: Uint8Array;
  /** How many texts on it are still wanted. */
  texts: number;
}

/** JSON texts of raw values, one behind the other. A page is used again when nothing on it is wanted. */
class TextPages {
  readonly #pages: Page[] = [];
  readonly #free: number[] = [];
  /** The page that is being filled, and how far it is. */
  #current: Page = { bytes: new Uint8Array(0), texts: 0 };
  #no = -1;
  #end = PAGE_BYTES;

  /** Copies a text, and returns its place. */
  put(raw: RawValue): number {
    const { length } = raw;
    if (this.#end + LENGTH_BYTES + length > PAGE_BYTES) this.#turn();
    const at = this.#end;
    const { bytes } = this.#current;
    bytes[at] = length;
    bytes[at + 1] = length >> 8;
    this.#end = raw.copyInto(bytes, at + LENGTH_BYTES);
    this.#current.texts++;
    return this.#no * PAGE_BYTES + at;
  }

  /** What the text at a place says. */
  read(place: number): string {
    return JSON.parse(new TextDecoder().decode(this.text(place))) as string;
  }

  /** The text at a place. */
  text(place: number): Uint8Array {
    const [bytes, at] = this.#find(place);
    const start = at + LENGTH_BYTES;
    return bytes.subarray(start, start + lengthAt(bytes, at));
  }

  /** The text at a place isn't wanted any more. Returns how long it was. */
  drop(place: number): number {
    const [bytes, at, page] = this.#find(place);
    page.texts--;
    if (page.texts === 0 && page !== this.#current) this.#free.push(Math.floor(place / PAGE_BYTES));
    return lengthAt(bytes, at);
  }

  #find(place: number): [Uint8Array, number, Page] {
    const page = this.#pages[Math.floor(place / PAGE_BYTES)];
    if (page === undefined) throw new RangeError(`no cached response at offset ${place}`);
    return [page.bytes, place % PAGE_BYTES, page];
  }

  #turn(): void {
    if (this.#no >= 0 && this.#current.texts === 0) this.#free.push(this.#no);
    const no = this.#free.pop() ?? this.#pages.length;
    this.#current = this.#pages[no] ??= { bytes: new Uint8Array(PAGE_BYTES), texts: 0 };
    this.#no = no;
    this.#end = 0;
  }
}

function lengthAt(bytes: Uint8Array, at: number): number {
  return (bytes[at] ?? 0) + 256 * (bytes[at + 1] ?? 0);
}
