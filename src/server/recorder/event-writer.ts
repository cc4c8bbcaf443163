import { TIMER_NAMES, type Event } from '../../core/types/event.js';
import type { Decree } from '../../core/types/decree.js';
import type { Effect } from '../../core/types/effect.js';
import type { AgentIndex } from '../../core/types/ids.js';
import { FIRST_CHECK_ENTRY } from '../../core/types/limits.js';
import { MessageType, type Prepare, type Promise } from '../../core/types/message.js';
import { isPlainCheck } from '../../core/types/leadership-check.js';
import { copy, type RawValue, type Value } from '../../core/types/value.js';
import { digestOf } from '../../recording/digest.js';
import { pack } from '../../recording/pack.js';

/** Record types. Frequent events have a compact encoding, and the rest are stored as JSON. */
export const RecordKind = {
  /** Followed by the number of events in one step, and those events. */
  Several: 0,
  Durable: 1,
  Timer: 2,
  /** Consecutive peer messages, client requests or application responses, in their original encoding. */
  Messages: 3,
  Requests: 4,
  Answers: 5,
  /** A client request or application response whose original encoding is not available. */
  Request: 6,
  Answer: 7,
  ReadAnswered: 8,
  Fetched: 9,
  Json: 10,
  /** A leadership check or its confirmation. */
  LeadershipCheck: 11,
} as const;

/** Value encodings: absent, the bytes of its JSON text, or a string. */
export const ValueKind = { None: 0, Raw: 1, Text: 2 } as const;

/** Maximum size of an event, excluding its values. */
const EVENT_BYTES = 128;

/** Numbers below this are encoded with shifts instead of division. */
const SMALL = 2 ** 31;

/** Separates messages that arrived together. */
const NEWLINE = 0x0a;

/**
 * Encodes events and digests into a preallocated buffer, without producing garbage. Messages that arrived
 * together are copied as one block, which is cheaper than encoding their fields.
 */
export class EventWriter {
  bytes: Buffer = Buffer.alloc(0);
  at = 0;
  #view: DataView = new DataView(this.bytes.buffer);

  /** Continues at the start of another buffer. */
  turnTo(bytes: Buffer): void {
    this.bytes = bytes;
    this.at = 0;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  /** Returns whether the event fit. If it did not, the caller must discard the partial output. */
  event(event: Event): boolean {
    if (event.type !== 'several') return this.#next([event], 0) > 0;
    const { events } = event;
    if (!this.#hasCapacity(0)) return false;
    this.#byte(RecordKind.Several);
    this.number(events.length);
    for (let i = 0; i < events.length;) {
      const next = this.#next(events, i);
      if (next === 0) return false;
      i = next;
    }
    return true;
  }

  /** Writes a digest of each effect. Returns whether they fit. */
  digests(effects: readonly Effect[]): boolean {
    if (!this.#hasCapacity(4 * effects.length)) return false;
    this.number(effects.length);
    let { at } = this;
    for (const effect of effects) {
      this.#view.setUint32(at, digestOf(effect));
      at += 4;
    }
    this.at = at;
    return true;
  }

  /** Writes a varint: seven bits per byte, least significant first. */
  number(n: number): void {
    const { bytes } = this;
    let at = this.at;
    let rest = n;
    for (; rest >= SMALL; rest = Math.floor(rest / 128)) bytes[at++] = (rest % 128) | 128;
    for (; rest > 127; rest >>>= 7) bytes[at++] = (rest & 127) | 128;
    bytes[at++] = rest;
    this.at = at;
  }

  #byte(byte: number): void {
    this.bytes[this.at++] = byte;
  }

  #hasCapacity(bytes: number): boolean {
    return this.at + bytes + EVENT_BYTES <= this.bytes.length;
  }

  /**
   * Writes the event at `i` and the following ones that arrived with it. Returns the next index, or 0 if they
   * did not fit.
   */
  #next(events: readonly Event[], i: number): number {
    const event = events[i];
    const raw = event && rawIn(event);
    if (event === undefined || !this.#hasCapacity(0)) return 0;
    if (raw === undefined) return this.#one(event) ? i + 1 : 0;
    const { bytes, message_start: start } = raw;
    const { type } = event;
    const key = keyOf(event);
    // Application responses are for consecutive entries.
    const distance = type === 'app-response' ? 1 : 0;
    let { message_end: end } = raw;
    let next = i + 1;
    for (; next < events.length; next++) {
      const other = events[next];
      if (other?.type !== type || keyOf(other) !== key + distance * (next - i)) break;
      const behind = rawIn(other);
      if (behind?.bytes !== bytes || behind.message_start !== end + 1 || bytes[end] !== NEWLINE) break;
      end = behind.message_end;
    }
    if (!this.#hasCapacity(end - start)) return 0;
    this.#byte(kindOf(event));
    this.number(key);
    this.number(end - start);
    this.at = copy(bytes, start, end, this.bytes, this.at);
    return next;
  }

  #one(event: Event): boolean {
    switch (event.type) {
      case 'durable':
        this.#byte(RecordKind.Durable);
        this.number(event.position);
        return true;
      case 'timer':
        if (event.is_in_transit === true) return this.#json(event);
        this.#byte(RecordKind.Timer);
        this.number(TIMER_NAMES.indexOf(event.timer));
        return true;
      case 'message':
        return isPlainCheck(event.message)
          ? this.#leadershipCheck(event.from, event.message)
          : this.#json(event);
      case 'client':
        return this.#request(event);
      case 'app-response':
        if (event.actions_digest !== undefined) return this.#json(event);
        this.#byte(RecordKind.Answer);
        this.number(event.entry);
        return this.#value(event.value);
      case 'read-answered':
        this.#byte(RecordKind.ReadAnswered);
        this.number(event.ticket);
        return this.#value(event.value);
      case 'fetched':
        this.#byte(RecordKind.Fetched);
        this.number(event.peer);
        this.number(event.entry);
        this.number(event.decrees.length);
        return event.decrees.every((decree) => this.#decree(decree));
      default:
        return this.#json(event);
    }
  }

  #leadershipCheck(from: AgentIndex, { type, entry, round }: Prepare | Promise): true {
    this.#byte(RecordKind.LeadershipCheck);
    this.number(from);
    this.#byte(type);
    this.number(entry - FIRST_CHECK_ENTRY);
    this.number(round);
    return true;
  }

  #request(event: Event & { type: 'client' }): boolean {
    const { connection, message, fresh } = event;
    if (message.type !== MessageType.ClientRequest || fresh !== undefined) return this.#json(event);
    const { request, entry, value, read, age_ms, members, digests } = message;
    const is_usual = !request.noset && entry === 0 && age_ms === undefined;
    if (!is_usual || members !== undefined || digests !== undefined) return this.#json(event);
    this.#byte(RecordKind.Request);
    this.number(connection);
    this.number(request.id);
    this.number(request.no);
    this.#byte(read === true ? 1 : 0);
    return this.#value(value);
  }

  #value(value: Value | undefined): boolean {
    if (typeof value === 'string') return this.#text(value);
    if (value !== undefined) return this.#raw(value);
    this.#byte(ValueKind.None);
    return true;
  }

  #decree(decree: Decree): boolean {
    if (!this.#hasCapacity(0)) return false;
    this.number(decree.id);
    this.number(decree.no);
    this.#byte(decree.noset ? 1 : 0);
    return this.#value(decree.value);
  }

  #raw(value: RawValue): boolean {
    const { length } = value;
    if (!this.#hasCapacity(length)) return false;
    this.#byte(ValueKind.Raw);
    this.number(length);
    this.at = value.copyInto(this.bytes, this.at);
    return true;
  }

  /** Uses UTF-16, so that any string round-trips. */
  #text(text: string): boolean {
    if (!this.#hasCapacity(2 * text.length)) return false;
    this.#byte(ValueKind.Text);
    this.number(2 * text.length);
    this.at += this.bytes.write(text, this.at, 'utf16le');
    return true;
  }

  #json(event: Event): boolean {
    this.#byte(RecordKind.Json);
    return this.#text(JSON.stringify(pack(event)));
  }
}

/** Returns the event's value if it is raw and still embedded in its original message. */
function rawIn(event: Event): RawValue | undefined {
  const value = valueIn(event);
  return typeof value === 'object' && value.message_start < value.start ? value : undefined;
}

function valueIn(event: Event): Value | undefined {
  if (event.type === 'app-response') return event.value;
  const is_message = event.type === 'message' || (event.type === 'client' && event.fresh === undefined);
  return is_message && 'value' in event.message ? event.message.value : undefined;
}

function kindOf({ type }: Event): number {
  if (type === 'message') return RecordKind.Messages;
  return type === 'client' ? RecordKind.Requests : RecordKind.Answers;
}

/** Returns the sender, or the entry for an application response. */
function keyOf(event: Event): number {
  if (event.type === 'message') return event.from;
  if (event.type === 'client') return event.connection;
  return event.type === 'app-response' ? event.entry : 0;
}
