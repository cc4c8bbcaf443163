import { MAX_LARGE_VALUE_COST, valueCost } from '../../src/core/types/limits.js';
import { MessageType } from '../../src/core/types/message.js';
import { fitsLog } from '../../src/core/types/value.js';

const NEWLINE = 0x0a;

/** A request line is `before`, the request number, then `after`. */
export interface RequestTemplate {
  readonly before: string;
  readonly after: string;
}

function putOf(key: string, value: string): string {
  return JSON.stringify({ op: 'put', key, value });
}

/** Returns the largest value for `key` whose encoded put request fits into a log value. */
export function maxValueBytes(key: string): number {
  return MAX_LARGE_VALUE_COST - valueCost(putOf(key, ''));
}

/** Returns the template of a put of `value_bytes` ASCII letters. */
export function putTemplate(key: string, value_bytes: number): RequestTemplate {
  const value = putOf(key, 'v'.repeat(value_bytes));
  if (!fitsLog(value)) throw new RangeError(`a value has at most ${maxValueBytes(key)} bytes`);
  const type = MessageType.ClientRequest;
  return { before: `{"type":${type},"request":{"no":`, after: `,"value":${JSON.stringify(value)}}}\n` };
}

/** Returns the template of a read-only get. */
export function getTemplate(key: string): RequestTemplate {
  const value = JSON.stringify(JSON.stringify({ op: 'get', key }));
  const type = MessageType.ClientRequest;
  return { before: `{"type":${type},"request":{"no":`, after: `,"value":${value}},"read":true}\n` };
}

/** Returns the line that opens a session, or resumes session `id`. */
export function helloLine(id: number, token?: string): string {
  const type = MessageType.ClientConnectRequest;
  return `${JSON.stringify({ type, ...(id > 0 && { request: { id } }), token })}\n`;
}

/** The message fields that the load generator uses. Absent fields have zero values. */
export interface NodeMessage {
  readonly type: number;
  readonly id: number;
  readonly no: number;
  /** The error code, or '' for other messages. */
  readonly code: string;
  readonly leader_host: string;
  readonly leader_port: number;
}

/** Slow path that parses any message. Returns undefined for invalid input. */
export function parseMessage(text: string): NodeMessage | undefined {
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch {
    return undefined;
  }
  if (typeof parsed !== 'object' || parsed === null) return undefined;
  const message = parsed as Readonly<Record<string, unknown>>;
  const request = (message['request'] ?? {}) as Readonly<Record<string, unknown>>;
  const error = typeof message['error'] === 'string' ? message['error'] : '';
  return {
    type: Number(message['type'] ?? 0),
    id: Number(request['id'] ?? 0),
    no: Number(request['no'] ?? 0),
    code: error.split(':')[0] ?? '',
    leader_host: typeof message['leaderaddress'] === 'string' ? message['leaderaddress'] : '',
    leader_port: Number(message['leaderport'] ?? 0),
  };
}

const RESPONSE_START = Buffer.from(`{"type":${MessageType.ClientResponse},`);
const NO_KEY = Buffer.from('"no":');

export interface LineHandlers {
  /** Called for a ClientResponse to request `no`. */
  onResponse(no: number): void;
  /** Called for any other line. */
  onOther(text: string): void;
}

/**
 * Splits a stream into lines and extracts each ClientResponse's request number without parsing the JSON. The
 * bytes `"no":` can only be the key, because quotes inside strings are escaped. The key's offset in the
 * previous response is tried first.
 */
export class ResponseReader {
  readonly #handlers: LineHandlers;
  #rest: Buffer | undefined;
  #key_at = 0;

  constructor(handlers: LineHandlers) {
    this.#handlers = handlers;
  }

  /** Consumes a chunk. The caller may reuse its memory afterwards. */
  push(chunk: Buffer): void {
    const bytes = this.#rest === undefined ? chunk : Buffer.concat([this.#rest, chunk]);
    let start = 0;
    for (;;) {
      const end = bytes.indexOf(NEWLINE, start);
      if (end < 0) break;
      this.#readLine(bytes, start, end);
      start = end + 1;
    }
    this.#rest = start < bytes.length ? Buffer.from(bytes.subarray(start)) : undefined;
  }

  #readLine(bytes: Buffer, start: number, end: number): void {
    const no = startsWith(bytes, start, RESPONSE_START) ? this.#numberIn(bytes, start, end) : undefined;
    if (no !== undefined) this.#handlers.onResponse(no);
    else if (end > start) this.#handlers.onOther(bytes.toString('utf8', start, end));
  }

  #numberIn(bytes: Buffer, start: number, end: number): number | undefined {
    if (this.#key_at === 0 || !startsWith(bytes, start + this.#key_at, NO_KEY)) {
      const found = bytes.indexOf(NO_KEY, start);
      if (found < 0 || found > end) return undefined;
      this.#key_at = found - start;
    }
    let at = start + this.#key_at + NO_KEY.length;
    let no = 0;
    for (let digit = digitAt(bytes, at); digit >= 0; digit = digitAt(bytes, ++at)) no = no * 10 + digit;
    return no;
  }
}

function startsWith(bytes: Buffer, at: number, wanted: Buffer): boolean {
  for (let i = 0; i < wanted.length; i++) if (bytes[at + i] !== wanted[i]) return false;
  return true;
}

/** Returns the decimal digit at an offset, or -1. */
function digitAt(bytes: Buffer, at: number): number {
  const digit = (bytes[at] ?? 0) - 0x30;
  return digit >= 0 && digit <= 9 ? digit : -1;
}
