import { TIMER_NAMES, type Event } from '../../core/types/event.js';
import type { Decree, Request } from '../../core/types/decree.js';
import {
  agentIndex,
  clientId,
  connectionId,
  entry,
  position,
  readTicket,
  round,
} from '../../core/types/ids.js';
import { requestNumber } from '../../core/types/ids.js';
import { FIRST_CHECK_ENTRY } from '../../core/types/limits.js';
import {
  MessageType,
  type AcceptRequest,
  type AppResponse,
  type ClientRequest,
  type Message,
  type PeerMessage,
} from '../../core/types/message.js';
import { confirmationOf, prepareOf } from '../../core/types/leadership-check.js';
import { RawValue, type Value } from '../../core/types/value.js';
import type { Digest } from '../../recording/digest.js';
import type { Packed } from '../../recording/pack.js';
import { unpack, withRawValue } from '../../recording/unpack.js';
import { decodeMessage } from '../../wire/codec/codec.js';
import { RecordKind, ValueKind } from './event-writer.js';

/** Decodes the output of an `EventWriter`. */
export class EventReader {
  at = 0;

  constructor(private readonly bytes: Buffer) {}

  event(): Event {
    if (this.bytes[this.at] !== RecordKind.Several) return only(this.#next());
    this.at++;
    const events: Event[] = [];
    for (const count = this.number(); events.length < count;) events.push(...this.#next());
    return { type: 'several', events };
  }

  /** Reads one record, which may contain several events. */
  #next(): Event[] {
    const kind = this.#byte();
    switch (kind) {
      case RecordKind.Durable:
        return [{ type: 'durable', position: position(this.number()) }];
      case RecordKind.Timer:
        return [{ type: 'timer', timer: TIMER_NAMES[this.number()] ?? 'leader' }];
      case RecordKind.Messages: {
        const from = agentIndex(this.number());
        return this.#messages().map((message) => ({
          type: 'message',
          from,
          message: message as PeerMessage,
        }));
      }
      case RecordKind.Requests: {
        const connection = connectionId(this.number());
        return this.#messages().map((message) => ({
          type: 'client',
          connection,
          message: message as ClientRequest,
        }));
      }
      case RecordKind.Answers: {
        const first = this.number();
        return this.#messages().map((message, i) => {
          return { type: 'app-response', entry: entry(first + i), value: (message as AppResponse).value };
        });
      }
      case RecordKind.Request:
        return [{ type: 'client', connection: connectionId(this.number()), message: this.#request() }];
      case RecordKind.Answer:
        return [{ type: 'app-response', entry: entry(this.number()), value: this.#value() }];
      case RecordKind.ReadAnswered:
        return [{ type: 'read-answered', ticket: readTicket(this.number()), value: this.#value() }];
      case RecordKind.Fetched: {
        const peer = agentIndex(this.number());
        const first = entry(this.number());
        return [{ type: 'fetched', peer, entry: first, decrees: this.#list(() => this.#decree()) }];
      }
      case RecordKind.LeadershipCheck: {
        const from = agentIndex(this.number());
        const type = this.#byte();
        const probed = { entry: entry(FIRST_CHECK_ENTRY + this.number()), round: round(this.number()) };
        const message = type === MessageType.Prepare ? prepareOf(probed) : confirmationOf(probed);
        return [{ type: 'message', from, message }];
      }
      case RecordKind.Json:
        return [unpack(JSON.parse(this.#value() as string) as Packed) as Event];
      default:
        throw new RangeError(`unknown record kind ${kind}`);
    }
  }

  /** Reads messages in their original encoding, with raw values. */
  #messages(): Message[] {
    const length = this.number();
    const lines = this.bytes.toString('utf8', this.at, this.at + length);
    this.at += length;
    return lines.split('\n').map((line) => {
      const read = decodeMessage(line);
      if (!read.ok) throw new RangeError(`cannot decode a recorded message: ${read.text}`);
      return withRawValue(read.message as AcceptRequest);
    });
  }

  digests(): Digest[] {
    return this.#list(() => {
      this.at += 4;
      return this.bytes.readUInt32BE(this.at - 4);
    });
  }

  number(): number {
    let n = 0;
    for (let weight = 1; ; weight *= 128) {
      const byte = this.#byte();
      n += (byte & 127) * weight;
      if (byte < 128) return n;
    }
  }

  #byte(): number {
    return this.bytes[this.at++] ?? 0;
  }

  #list<Item>(read: () => Item): Item[] {
    return Array.from({ length: this.number() }, read);
  }

  #requestOf(): Request {
    return { id: clientId(this.number()), no: requestNumber(this.number()), noset: false };
  }

  #request(): ClientRequest {
    const request = this.#requestOf();
    const is_read = this.#byte() === 1;
    const value = this.#value() ?? '';
    return {
      type: MessageType.ClientRequest,
      request,
      entry: entry(0),
      value,
      ...(is_read && { read: true }),
    };
  }

  #decree(): Decree {
    const { id, no } = this.#requestOf();
    const request = { id, no, noset: this.#byte() === 1 };
    return { ...request, value: this.#value() ?? '' };
  }

  #value(): Value | undefined {
    const kind = this.#byte();
    if (kind === ValueKind.None) return undefined;
    const length = this.number();
    const from = this.at;
    this.at += length;
    if (this.at > this.bytes.length) {
      throw new RangeError(`the recorded value at offset ${from} is truncated`);
    }
    if (kind === ValueKind.Text) return this.bytes.toString('utf16le', from, this.at);
    return new RawValue(this.bytes.subarray(from, this.at));
  }
}

function only([event]: readonly Event[]): Event {
  if (event === undefined) throw new RangeError('the record contains no event');
  return event;
}
