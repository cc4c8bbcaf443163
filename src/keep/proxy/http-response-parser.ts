/**
 * Parses the program's response to one request (RFC 9112), from input that may be split anywhere. The public
 * alternatives cost much more CPU time (docs/design/replication.md). Requests come from untrusted clients,
 * and are parsed by Node.js.
 *
 * After the head, the body is delimited by a length (stage `body`), by chunks (`chunk-size` to `trailers`),
 * or by the end of the connection (`until-end`). `onComplete` is called at most once, and only for a whole
 * body. The connection may be reused only if no remainder of this response could be mistaken for the next
 * one.
 */
import { takeRest } from './buffer-pool.js';

/** The limit on the head of a request or response, and on the trailers or one chunk header of a response. */
export const MAX_HEAD_BYTES = 64 * 1024;

/** CGI scripts often end their lines with a bare LF, and a proxy removes spaces before a colon (RFC 9112, 2.2 and 5.1). */
const STATUS_LINE = /HTTP\/1\.([01]) ([1-9]\d\d)(?: ([\t -~\x80-\xff]*))?\r?\n/y;
const FIELD_LINE = /([\w!#$%&'*+.^`|~-]+)[\t ]*:([\t -~\x80-\xff]*)\r?\n/y;
const CHUNK_LINE = /^0*([\da-f]{1,13})[\t ]*(?:;[\t -~\x80-\xff]*)?\r\n$/i;
const CR = 0x0d;
const LF = 0x0a;

export interface ResponseHead {
  readonly status: number;
  readonly reason: string;
  /** Names and values alternate. */
  readonly fields: readonly string[];
  /** The values of these headers, in lower case. */
  readonly connection: string | undefined;
  readonly content_type: string | undefined;
  readonly content_length: string | undefined;
  readonly coding: string | undefined;
  readonly upgrade: string | undefined;
}

export interface ResponseListener {
  /** A response with a status below 200, other than 101. */
  onInterim(head: ResponseHead): void;
  /** `bytes` is the head of a 101 response and the input after it. Parsing stops. */
  onUpgrade(bytes: Buffer): void;
  onHead(head: ResponseHead): void;
  onBody(chunk: Buffer): void;
  /** Names and values alternate in `trailers`. */
  onComplete(trailers: readonly string[]): void;
}

type Stage = 'head' | 'body' | 'until-end' | 'chunk-size' | 'chunk' | 'chunk-end' | 'trailers' | 'done';

export class ResponseParser {
  /** Once the response is complete: whether the next input can only be the response to another request. */
  allows_reuse = false;
  readonly #listener: ResponseListener;
  readonly #method: string;
  #stage: Stage = 'head';
  /** The rest of the body or of the current chunk. */
  #left_bytes = 0;
  /** An incomplete head, chunk header or trailer section. */
  #partial: Buffer | undefined;

  constructor(method: string, listener: ResponseListener) {
    this.#listener = listener;
    this.#method = method;
  }

  /** Throws if the response is invalid. */
  push(chunk: Buffer): void {
    const bytes = this.#partial === undefined ? chunk : Buffer.concat([this.#partial, chunk]);
    this.#partial = undefined;
    for (let at = 0; at < bytes.length && this.#stage !== 'done';) {
      const is_data = this.#stage === 'body' || this.#stage === 'chunk' || this.#stage === 'until-end';
      at = is_data ? this.#readData(bytes, at) : this.#readLines(bytes, at);
    }
  }

  /** The program has closed the connection normally. This completes a response that has no length. */
  end(): void {
    if (this.#stage === 'until-end') this.#complete(false);
  }

  /** The listener is not called again. */
  stop(): void {
    this.#stage = 'done';
  }

  #readData(bytes: Buffer, at: number): number {
    const end = Math.min(bytes.length, at + this.#left_bytes);
    this.#left_bytes -= end - at;
    // Without chunks only the head can precede the data, and it was copied. An earlier chunk may still be in
    // use.
    const is_only_view = end === bytes.length && (at === 0 || this.#stage !== 'chunk');
    this.#listener.onBody(is_only_view ? takeRest(bytes, at) : bytes.subarray(at, end));
    if (this.#left_bytes > 0) return end;
    if (this.#stage === 'chunk') this.#stage = 'chunk-end';
    else if (this.#stage === 'body') this.#complete(end === bytes.length);
    return end;
  }

  #readLines(bytes: Buffer, at: number): number {
    const stage = this.#stage;
    // Some programs send a line break after a body.
    const is_empty_line = bytes[at] === CR || bytes[at] === LF;
    if (stage === 'head' && is_empty_line) return at + 1;
    const is_section = stage === 'head' || (stage === 'trailers' && !is_empty_line);
    const last = is_section ? endOfSection(bytes, at) : bytes.indexOf(LF, at);
    const end = last < 0 ? bytes.length : last + 1;
    check(end - at <= MAX_HEAD_BYTES);
    const text = bytes.toString('latin1', at, end);
    if (last < 0) {
      // Input in another protocol may never contain an empty line.
      if (stage === 'head' && text.includes('\n')) matchAt(STATUS_LINE, text, 0);
      this.#partial = bytes.subarray(at);
    } else if (stage === 'head') this.#onHead(text, bytes, end);
    else if (stage === 'trailers') this.#complete(end === bytes.length, parseFields(text, 0));
    else if (stage === 'chunk-end') {
      check(text === '\r\n');
      this.#stage = 'chunk-size';
    } else {
      this.#left_bytes = Number.parseInt(CHUNK_LINE.exec(text)?.[1] ?? '', 16);
      check(this.#left_bytes >= 0);
      this.#stage = this.#left_bytes > 0 ? 'chunk' : 'trailers';
    }
    return end;
  }

  #onHead(text: string, bytes: Buffer, end: number): void {
    const line = matchAt(STATUS_LINE, text, 0);
    const head = newHead(Number(line[2]), line[3] ?? '', parseFields(text, line[0].length));
    const { status, connection = '' } = head;
    if (status === 101) {
      check(head.upgrade !== undefined && hasToken(connection, 'upgrade'));
      this.stop();
      this.#listener.onUpgrade(bytes.subarray(end - text.length));
    } else if (status < 200) this.#listener.onInterim(head);
    else this.#onFinalHead(head, line[1] === '1', end === bytes.length);
  }

  /** Determines how the body is delimited. `is_last_input`: no input follows the head yet. */
  #onFinalHead(head: ResponseHead, is_http_1_1: boolean, is_last_input: boolean): void {
    const { status, connection = '', content_length } = head;
    const is_chunked = head.coding !== undefined && isChunked(head.coding);
    check(!is_chunked || content_length === undefined);
    check(content_length === undefined || /^\d{1,15}$/.test(content_length));
    const is_persistent = is_http_1_1 || (hasToken(connection, 'keep-alive') && !is_chunked);
    this.allows_reuse = is_persistent && !hasToken(connection, 'close');
    this.#left_bytes = Number(content_length ?? Infinity);
    if (isBodiless(this.#method, status)) {
      // Some programs send the body anyway. It could arrive late, and pass for the next response.
      if (this.#method === 'HEAD' || head.coding !== undefined || Number(content_length) > 0) {
        this.allows_reuse = false;
      }
      this.#left_bytes = 0;
    }
    if (this.#left_bytes < Infinity) this.#stage = 'body';
    else this.#stage = is_chunked ? 'chunk-size' : 'until-end';
    this.#listener.onHead(head);
    if (this.#stage === 'body' && this.#left_bytes === 0) this.#complete(is_last_input);
  }

  /** Surplus input after a complete response does not invalidate it. */
  #complete(is_last_input: boolean, trailers: readonly string[] = []): void {
    this.allows_reuse &&= is_last_input;
    this.stop();
    this.#listener.onComplete(trailers);
  }
}

/** Whether a response has no body, whatever its headers declare. */
export function isBodiless(method: string, status: number): boolean {
  return method === 'HEAD' || status === 204 || status === 304;
}

/** Whether a comma-separated list in lower case contains the token. */
export function hasToken(list: string, token: string): boolean {
  return list === token || (list.includes(token) && list.split(',').some((item) => item.trim() === token));
}

/**
 * Throws if the list has a transfer coding that the program is never offered. A repeated `chunked` counts
 * once: it comes from a program that relays the headers of another server.
 */
function isChunked(codings: string): boolean {
  if (codings === 'chunked') return true;
  const names = codings.match(/[^\t ,]+/g) ?? [];
  const is_chunked = names.at(-1) === 'chunked';
  check(names.every((name) => name === 'identity' || (is_chunked && name === 'chunked')));
  return is_chunked;
}

/** The position of the LF that ends the first empty line, or -1. */
function endOfSection(bytes: Buffer, start: number): number {
  for (let at = bytes.indexOf(LF, start); at >= 0; at = bytes.indexOf(LF, at + 1)) {
    const next = bytes[at + 1] === CR ? at + 2 : at + 1;
    if (bytes[next] === LF) return next;
  }
  return -1;
}

function check(condition: boolean): asserts condition {
  if (!condition) throw new Error('invalid HTTP response');
}

function matchAt(pattern: RegExp, text: string, at: number): RegExpExecArray {
  pattern.lastIndex = at;
  const match = pattern.exec(text);
  check(match !== null);
  return match;
}

/** `text` ends with an empty line. */
function parseFields(text: string, start: number): string[] {
  const fields: string[] = [];
  for (let at = start; at < text.length - '\r\n'.length;) {
    const line = matchAt(FIELD_LINE, text, at);
    fields.push(line[1] ?? '', trimSpaces(line[2] ?? ''));
    at += line[0].length;
  }
  return fields;
}

/** `trim` would also remove the byte 0xA0, which may end a character in UTF-8. */
function trimSpaces(text: string): string {
  let start = 0;
  let end = text.length;
  while (start < end && text.charCodeAt(start) <= 0x20) start++;
  while (start < end && text.charCodeAt(end - 1) <= 0x20) end--;
  return text.slice(start, end);
}

/** The values of a repeated header are joined, so a repeated length is invalid. */
function newHead(status: number, reason: string, fields: readonly string[]): ResponseHead {
  const join = (earlier: string | undefined, value = ''): string =>
    earlier === undefined ? value.toLowerCase() : `${earlier},${value.toLowerCase()}`;
  let connection, content_type, content_length, coding, upgrade;
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i]?.toLowerCase();
    if (name === 'connection') connection = join(connection, fields[i + 1]);
    else if (name === 'content-type') content_type = join(content_type, fields[i + 1]);
    else if (name === 'content-length') content_length = join(content_length, fields[i + 1]);
    else if (name === 'transfer-encoding') coding = join(coding, fields[i + 1]);
    else if (name === 'upgrade') upgrade = join(upgrade, fields[i + 1]);
  }
  return { status, reason, fields, connection, content_type, content_length, coding, upgrade };
}
