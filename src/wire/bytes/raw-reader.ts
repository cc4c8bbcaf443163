import {
  clientId,
  entry as entryOf,
  requestNumber,
  round as roundOf,
  type Entry,
  type Round,
} from '../../core/types/ids.js';
import type { Request } from '../../core/types/decree.js';
import { MAX_ROUND } from '../../core/types/limits.js';
import { MessageType, type Message } from '../../core/types/message.js';
import { fitsLog, RawValue } from '../../core/types/value.js';
import { Cursor } from './cursor.js';
import { WIDE_BYTES } from './datagram.js';
import {
  TEMPLATES_TO_NODE,
  INSIDE,
  NUMBER,
  OUTSIDE,
  ROUND,
  VALUE,
  type MessageTemplate,
  type TypeToNode,
} from './message-template.js';
import type { ScannedRange } from './scan.js';
import { Slab } from './slab.js';

/** The message types that have a fast parser. */
export type RawType =
  | typeof MessageType.AcceptRequest
  | typeof MessageType.Accepted
  | typeof MessageType.ClientRequest
  | typeof MessageType.LogResponse
  | typeof MessageType.AppResponse;

/** A message of such a type, with an undecoded value. */
export type RawMessage<Type extends RawType = RawType> = Extract<Message, { readonly type: Type }> & {
  readonly value: RawValue;
};

const NEWLINE = 0x0a;

/**
 * Parses messages of one type and sender without decoding their values. It accepts only input that matches
 * the template, with the same result as the codec (test/wire). Any other input is left to the codec.
 */
export class RawReader<Type extends RawType = RawType> {
  readonly #cursor = new Cursor();

  /** `slab` receives copies of messages that outlive their input buffer. */
  constructor(
    private readonly template: MessageTemplate<Type>,
    private readonly slab?: Slab,
  ) {}

  /** Parses the message at `start`. If `end` is given, the message must end there. */
  // oxlint-disable-next-line complexity -- a parser with one check for each field, in wire order
  read(bytes: Buffer, start: number, end?: number, scanned?: ScannedRange): RawMessage<Type> | undefined {
    const { template } = this;
    const cursor = this.#cursor;
    cursor.at = start;
    if (!cursor.consume(bytes, template.opening)) return undefined;
    const id = template.has_id ? cursor.digits(bytes) : 0;
    if (template.has_id && (id === 0 || !cursor.consume(bytes, NUMBER))) return undefined;
    const no = cursor.digits(bytes);
    if (no === 0) return undefined;
    let at = 0;
    if (template.entry !== 'never') {
      const inside = template.entry === 'twice' ? cursor.field(bytes, INSIDE) : 0;
      at = cursor.field(bytes, OUTSIDE);
      if (at <= 0 || (template.entry === 'twice' && inside !== at)) return undefined;
    }
    const r = template.has_round ? cursor.field(bytes, ROUND) : 0;
    if (r < 0 || r >= MAX_ROUND) return undefined;
    if (!cursor.consume(bytes, VALUE)) return undefined;
    const value_start = cursor.at;
    if (!cursor.skipLiteral(bytes, scanned)) return undefined;
    const value_end = cursor.at;
    const last = template.last === undefined ? 0 : cursor.field(bytes, template.last);
    if (last < 0) return undefined;
    const is_read = !cursor.consume(bytes, template.end);
    if (is_read && !(template.end_of_read && cursor.consume(bytes, template.end_of_read))) return undefined;
    if (template.type === MessageType.Accepted && last > at) return undefined;
    if (end !== undefined && cursor.at !== end) return undefined;
    const request = { id: clientId(id), no: requestNumber(no), noset: false };
    const value = this.#value(bytes, start, value_start, value_end, at, r);
    return messageOf(
      template.type,
      request,
      entryOf(at),
      roundOf(r),
      value,
      last,
      is_read,
    ) as RawMessage<Type>;
  }

  /** Returns the value of the message that was just parsed. */
  #value(
    bytes: Buffer,
    start: number,
    value_start: number,
    value_end: number,
    entry: number,
    round: number,
  ): RawValue {
    const { at: end, cost } = this.#cursor;
    if (this.slab === undefined) {
      return new RawValue(bytes, value_start, value_end, cost, start, end, this.template, entry, round);
    }
    // Include the following byte, so that adjacent messages stay contiguous.
    const { bytes: held, at } = this.slab.keep(bytes, start, Math.min(end + 1, bytes.length));
    const moved = at - start;
    return new RawValue(held, value_start + moved, value_end + moved, cost, at, end + moved);
  }

  /** Like `read`, for a message that is followed by a newline. */
  readLine(bytes: Buffer, start: number): RawMessage<Type> | undefined {
    const line = this.read(bytes, start);
    return line !== undefined && bytes[this.#cursor.at] === NEWLINE ? line : undefined;
  }

  /**
   * Parses a datagram that contains only matching messages. Retaining one message retains the entire
   * datagram, so several messages are accepted only up to the size that agents send.
   */
  readAll(datagram: Buffer): RawMessage<Type>[] | undefined {
    const lines: RawMessage<Type>[] = [];
    for (let start = 0; ;) {
      const line = this.read(datagram, start);
      if (line === undefined) return undefined;
      lines.push(line);
      const { at: end } = this.#cursor;
      if (end === datagram.length) return lines;
      if (datagram[end] !== NEWLINE || datagram.length > WIDE_BYTES) return undefined;
      start = end + 1;
    }
  }
}

/** Builds a message with its fields in the same order as the codec. */
function messageOf(
  type: RawType,
  request: Request,
  entry: Entry,
  round: Round,
  value: RawValue,
  last: number,
  is_read: boolean,
): RawMessage {
  switch (type) {
    case MessageType.AcceptRequest:
      return { type, request, entry, round, value, committed: entryOf(last) };
    case MessageType.Accepted:
      return { type, request, entry, round, value, preceding: last };
    default:
      return is_read ? { type, request, entry, value, read: true } : { type, request, entry, value };
  }
}

/** The fast parser for client requests and application responses. */
export class InputReader {
  readonly #readers: readonly RawReader<TypeToNode>[];

  /** `slab` stores the requests, most of which enter the log and stay in memory for some time. */
  constructor(slab = new Slab()) {
    this.#readers = TEMPLATES_TO_NODE.map(
      (template) => new RawReader(template, template.type === MessageType.ClientRequest ? slab : undefined),
    );
  }

  /** Parses the message in [`start`, `end`). A value above the limit is left to the codec, which refuses it. */
  read(
    bytes: Buffer,
    start: number,
    end: number,
    scanned?: ScannedRange,
  ): RawMessage<TypeToNode> | undefined {
    for (const reader of this.#readers) {
      const message = reader.read(bytes, start, end, scanned);
      if (message !== undefined) return fitsLog(message.value) ? message : undefined;
    }
    return undefined;
  }
}
