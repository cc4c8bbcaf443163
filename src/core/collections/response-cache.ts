import { EntryMap } from './entry-map.js';
import { entry as entryOf, type Entry } from '../types/ids.js';
import { ANSWER_OVERHEAD_LENGTH, RETAINED_ANSWER_LENGTH } from '../types/limits.js';
import type { CachedResponse } from '../types/snapshot.js';
import { RawValue, type Value } from '../types/value.js';

/** From this length on, decoding or checksumming a response costs more than the bookkeeping that avoids it. */
const LONG_RESPONSE_LENGTH = 1024;

/**
 * The application's latest responses, for clients that retry, up to RETAINED_ANSWER_LENGTH (spec.md,
 * "Responses"). It may hold 100,000 responses, and few are ever read again. Raw values therefore stay in byte
 * pages, which the garbage collector does not have to scan.
 */
export class ResponseCache {
  /** By entry: a string, an offset in `#texts`, or null for a response that was too large to send. */
  #answers = new EntryMap<string | number | null>();
  #texts = new TextPages();
  /**
   * Digests of the alarms and calls that responses scheduled, where there are any. Nodes compare them to
   * detect divergence.
   */
  #actions_digest = new EntryMap<number>();
  /** The digests of long responses, once they are computed. The others are cheaper to compute again. */
  readonly #digests = new EntryMap<number>();
  #length = 0;
  #from = entryOf(0);
  #to = entryOf(0);

  constructor(answers: Iterable<readonly [Entry, Value | undefined, number?]> = []) {
    for (const [entry, answer, actions_digest] of answers) this.keep(entry, answer, actions_digest);
  }

  get size(): number {
    return this.#answers.size;
  }

  /** Total length of the cached responses, including ANSWER_OVERHEAD_LENGTH for each. */
  get length(): number {
    return this.#length;
  }

  /** Lower bound of the cached entries, inclusive. */
  get from(): Entry {
    return this.#from;
  }

  /** Upper bound of the cached entries, exclusive. */
  get to(): Entry {
    return this.#to;
  }

  has(entry: Entry): boolean {
    return this.#answers.has(entry);
  }

  /** The response to an entry; undefined if it was too large to send or is not cached. */
  get(entry: Entry): string | undefined {
    const kept = this.#answers.get(entry);
    return typeof kept === 'number' ? this.#texts.read(kept) : (kept ?? undefined);
  }

  /** Digest of the actions that the response scheduled; 0 if there are none. */
  actionsDigestOf(entry: Entry): number {
    return this.#actions_digest.get(entry) ?? 0;
  }

  /** The digest of a response, which `compute` derives from the cache. It does so once for a long response. */
  digestOf(entry: Entry, compute: (cache: ResponseCache, entry: Entry) => number): number {
    const kept = this.#answers.get(entry);
    const length = typeof kept === 'number' ? this.#texts.lengthOf(kept) : (kept?.length ?? 0);
    if (length < LONG_RESPONSE_LENGTH) return compute(this, entry);
    const digest = this.#digests.get(entry) ?? compute(this, entry);
    this.#digests.set(entry, digest);
    return digest;
  }

  /** The JSON text of a response that is cached as raw bytes; undefined for any other. */
  textOf(entry: Entry): Uint8Array | undefined {
    const kept = this.#answers.get(entry);
    return typeof kept === 'number' ? this.#texts.text(kept) : undefined;
  }

  /** Caches the response to an entry that has none yet, and evicts the oldest responses beyond the limit. */
  keep(entry: Entry, answer: Value | undefined, actions_digest = 0): void {
    if (actions_digest !== 0) this.#actions_digest.set(entry, actions_digest);
    const kept = typeof answer === 'object' && answer.length > MAX_TEXT_BYTES ? answer.text : answer;
    this.#answers.set(entry, typeof kept === 'object' ? this.#texts.put(kept) : (kept ?? null));
    this.#length += ANSWER_OVERHEAD_LENGTH + (kept?.length ?? 0);
    this.#to = entryOf(Math.max(this.#to, entry + 1));
    this.#from = this.size === 1 ? entry : entryOf(Math.min(this.#from, entry));
    for (
      ;
      this.#length > RETAINED_ANSWER_LENGTH && this.#from <= entry;
      this.#from = entryOf(this.#from + 1)
    ) {
      this.#forget(this.#from);
    }
  }

  /**
   * A view of the current contents, without copying. It excludes responses added later and loses those
   * evicted later.
   */
  view(): ResponseCache {
    const view = new ResponseCache();
    view.#answers = this.#answers;
    view.#texts = this.#texts;
    view.#actions_digest = this.#actions_digest;
    view.#length = this.#length;
    view.#from = this.#from;
    view.#to = this.#to;
    return view;
  }

  /** Whether the response is cached as raw bytes. */
  isRaw(entry: Entry): boolean {
    return typeof this.#answers.get(entry) === 'number';
  }

  /** Discards the responses from `entry` on. */
  cut(entry: Entry): void {
    for (let at = Math.max(entry, this.#from); at < this.#to; at++) this.#forget(entryOf(at));
    this.#to = entryOf(Math.min(this.#to, entry));
  }

  *[Symbol.iterator](): IterableIterator<CachedResponse> {
    for (const entry of this.#answers.keys()) if (entry < this.#to) yield this.#at(entry);
  }

  /**
   * Lazily iterates over the responses in [`first`, `entry`). Responses evicted before they are reached are
   * left out. Long responses that are cached as raw bytes are not decoded.
   */
  below(entry: Entry, first = entryOf(0)): Iterable<CachedResponse> {
    return { [Symbol.iterator]: () => this.#between(first, entry) };
  }

  *#between(first: Entry, end: Entry): Generator<CachedResponse, void> {
    for (
      let entry = entryOf(Math.max(this.#from, first));
      entry < Math.min(end, this.#to);
      entry = entryOf(entry + 1)
    ) {
      if (this.has(entry)) yield this.#at(entry, this.#longRawCopy(entry));
    }
  }

  /** A copy, because the page is reused after an eviction. */
  #longRawCopy(entry: Entry): RawValue | undefined {
    const text = this.textOf(entry);
    return text !== undefined && text.length >= LONG_RESPONSE_LENGTH ? new RawValue(text.slice()) : undefined;
  }

  #at(entry: Entry, answer: Value | undefined = this.get(entry)): CachedResponse {
    const actions_digest = this.#actions_digest.get(entry);
    return actions_digest === undefined ? [entry, answer] : [entry, answer, actions_digest];
  }

  /** Used when an entire state is serialized. */
  toJSON(): unknown[] {
    return [...this];
  }

  #forget(entry: Entry): void {
    const kept = this.#answers.get(entry);
    if (kept === undefined) return;
    const length = typeof kept === 'number' ? this.#texts.drop(kept) : (kept?.length ?? 0);
    this.#length -= ANSWER_OVERHEAD_LENGTH + length;
    this.#answers.delete(entry);
    this.#actions_digest.delete(entry);
    if (length >= LONG_RESPONSE_LENGTH) this.#digests.delete(entry);
  }
}

/** A global in both Node.js and browsers. */
declare const TextDecoder: new () => { decode(bytes: Uint8Array): string };

const PAGE_BYTES = 256 * 1024;

/** Size of the length prefix of each text. */
const LENGTH_BYTES = 2;
const MAX_TEXT_BYTES = 2 ** (8 * LENGTH_BYTES) - 1;

interface Page {
  readonly bytes: Uint8Array;
  /** Number of live texts on the page. */
  texts: number;
}

/** Stores the JSON texts of raw values consecutively in pages. A page is reused once it has no live text. */
class TextPages {
  readonly #pages: Page[] = [];
  readonly #free: number[] = [];
  /** The page being filled, its number and its fill level. */
  #current: Page = { bytes: new Uint8Array(0), texts: 0 };
  #no = -1;
  #end = PAGE_BYTES;

  /** Copies a text and returns its offset. */
  put(raw: RawValue): number {
    const { length } = raw;
    if (this.#end + LENGTH_BYTES + length > PAGE_BYTES) this.#startPage();
    const at = this.#end;
    const { bytes } = this.#current;
    bytes[at] = length;
    bytes[at + 1] = length >> 8;
    this.#end = raw.copyInto(bytes, at + LENGTH_BYTES);
    this.#current.texts++;
    return this.#no * PAGE_BYTES + at;
  }

  /** Decodes the text at an offset. */
  read(place: number): string {
    return JSON.parse(new TextDecoder().decode(this.text(place))) as string;
  }

  /** The bytes of the text at an offset. */
  text(place: number): Uint8Array {
    const [bytes, at] = this.#find(place);
    const start = at + LENGTH_BYTES;
    return bytes.subarray(start, start + lengthAt(bytes, at));
  }

  lengthOf(place: number): number {
    const [bytes, at] = this.#find(place);
    return lengthAt(bytes, at);
  }

  /** Frees the text at an offset and returns its length. */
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

  #startPage(): void {
    if (this.#no >= 0 && this.#current.texts === 0) this.#free.push(this.#no);
    const no = this.#free.pop() ?? this.#pages.length;
    this.#pages[no] ??= { bytes: new Uint8Array(PAGE_BYTES), texts: 0 };
    this.#current = this.#pages[no];
    this.#no = no;
    this.#end = 0;
  }
}

function lengthAt(bytes: Uint8Array, at: number): number {
  return (bytes[at] ?? 0) + 256 * (bytes[at + 1] ?? 0);
}
