import { unquote } from './long-text.js';

/**
 * The types of the messages between a node and its clients and applications (spec.md, "Messages"). Zero
 * values are omitted on the wire and decoded as 0, "" and false (spec.md, "Encoding").
 */
export const MessageType = {
  ClientRequest: 7,
  ClientResponse: 8,
  ClientRedirect: 9,
  ClientConn: 10,
  ClientConnectRequest: 11,
  LogResponse: 12,
  ClientApp: 13,
  AppResponse: 14,
  Error: 16,
} as const;

/** Maximum length of a line from a node, in characters. A longer line is a protocol error. */
export const MAX_LINE_LENGTH = 16 * 1024 * 1024;

/**
 * The largest value that a cluster accepts, as measured by `valueCost`. It is a constant of the format
 * (spec.md, "Limits").
 */
export const MAX_VALUE_COST = 1_048_576;

/**
 * Longer values are large. A node reads no second large value from a connection until it has responded to the
 * first.
 */
export const LARGE_LENGTH = 65_034;

/**
 * Returns the worst-case length of a value as JSON text. Each UTF-16 unit counts two for `"`, `\` and `/`,
 * six for control characters, `<`, `>`, `&` and non-ASCII characters, and one otherwise (spec.md, "Limits").
 */
export function valueCost(value: string): number {
  const two = value.match(/["\\/]/g)?.length ?? 0;
  // Without the flag u, each match is one UTF-16 unit.
  const six = value.match(/[^\x20-\x7e]|[<>&]/g)?.length ?? 0;
  return value.length + two + 5 * six;
}

/**
 * Whether nodes accept a value of this size. The client checks first, because a node may discard an oversized
 * line unread.
 */
export function isLoggable(value: string): boolean {
  return value.length * 6 <= MAX_VALUE_COST || valueCost(value) <= MAX_VALUE_COST;
}

/** A decoded message, flattened. Absent fields have their zero value. */
export interface Received {
  readonly type: number;
  readonly id: number;
  readonly no: number;
  readonly noset: boolean;
  readonly entry: number;
  readonly value: string;
  /** Marks a read-only request or its response. Neither has a log entry. */
  readonly read: boolean;
  /** The response is sent again whenever it changes. */
  readonly watch: boolean;
  /** In a LogResponse without an entry: the path of the snapshot to save or load. */
  readonly save: string;
  readonly load: string;
  /** With `load`: how the snapshot relates to this version of the application. */
  readonly origin: string;
  readonly activation: string;
  /** In a LogResponse without an entry: the token to commit. */
  readonly commit: string;
  readonly error: string;
  readonly leaderaddress: string;
  readonly leaderport: string;
  /** In a ClientRedirect: the leader's IP address, if `leaderaddress` is a host name. */
  readonly leaderhost: string;
  /** In a ClientConn: the member addresses, if they have changed. */
  readonly members: string;
  /** In a ClientConn: the cluster name. */
  readonly cluster: string;
  /** In a LogResponse: the time at which the value was logged, in milliseconds since the Unix epoch. */
  readonly time_ms: number;
  /** Marks an alarm or a call result. A call result also has the call's name, outcome and output. */
  readonly later: boolean;
  readonly called: string;
  readonly outcome: string;
  readonly answer: string;
}

/** An entry that no log ever reaches. */
const BEYOND_ALL_ENTRIES = Number.MAX_SAFE_INTEGER;

/**
 * A ping: a query for an entry that cannot exist. Any node rejects it immediately, even while other requests
 * wait (spec.md, "Responses").
 */
export const PING = {
  type: MessageType.ClientRequest,
  request: { noset: true, entry: BEYOND_ALL_ENTRIES },
} as const;

/** Whether a message is the response to `PING`. */
export function isPong({ no, noset, entry }: Received): boolean {
  return no === 0 && noset && entry === BEYOND_ALL_ENTRIES;
}

/** The peer violated the protocol. The connection is unusable. */
export class ProtocolError extends Error {
  override readonly name = 'ProtocolError';
}

/** Encodes a message as one line of JSON, including the newline and omitting zero values. */
export function encodeLine(message: object): string {
  return `${JSON.stringify(withoutZeros(message))}\n`;
}

/** Returns a copy, because a replacer function would make JSON.stringify several times slower. */
function withoutZeros(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutZeros);
  if (!isObject(value)) return value;
  const copy: Record<string, unknown> = {};
  for (const [name, member] of Object.entries(value)) if (!isZero(member)) copy[name] = withoutZeros(member);
  return copy;
}

function isZero(value: unknown): boolean {
  return value === 0 || value === '' || value === false || (Array.isArray(value) && value.length === 0);
}

const NUMBER = '([1-9]\\d{0,14})';
/** The prefix of a LogResponse as nodes write it, up to its value. */
const LOG_RESPONSE = new RegExp(
  `^\\{"type":${MessageType.LogResponse},"fromaddress":"[\\d.]+","fromport":"\\d+",` +
    `"request":\\{(?:"id":${NUMBER},)?"no":${NUMBER},"entry":${NUMBER}(,"noset":true)?\\},"entry":${NUMBER},"value":(?=")`,
);
/** The optional fields after the value: the read flag and the timestamp. */
const END = /(,"read":true)?(?:,"time_ms":([1-9]\d{0,14}))?\}$/;
const END_LENGTH = ',"read":true,"time_ms":123456789012345}'.length;

/**
 * Fast path for a LogResponse, which is nearly all of an application's input. Parsing only the value takes
 * half the time. Returns undefined for any other line.
 */
export function decodeLogResponse(line: string): Received | undefined {
  const parts = LOG_RESPONSE.exec(line);
  if (parts === null || !line.endsWith('}')) return undefined;
  const [opening, id = 0, no, , noset, entry] = parts;
  const [end = '}', read, time_ms = 0] = line.endsWith('"}') ? [] : (END.exec(line.slice(-END_LENGTH)) ?? []);
  const value = parseString(line.slice(opening.length, -end.length));
  if (value === undefined) return undefined;
  return {
    type: MessageType.LogResponse,
    id: Number(id),
    no: Number(no),
    noset: noset !== undefined,
    entry: Number(entry),
    value,
    read: read !== undefined,
    watch: false,
    save: '',
    load: '',
    origin: '',
    activation: '',
    commit: '',
    error: '',
    leaderaddress: '',
    leaderport: '',
    leaderhost: '',
    members: '',
    cluster: '',
    time_ms: Number(time_ms),
    later: false,
    called: '',
    outcome: '',
    answer: '',
  };
}

/** Parses a string literal. Returns undefined if the text is not exactly one literal. */
function parseString(literal: string): string | undefined {
  try {
    return unquote(literal);
  } catch {
    return undefined;
  }
}

/** Decodes a line, which may contain several messages. Throws ProtocolError. */
export function decodeLine(line: string): Received[] {
  const text = line.trim();
  if (text === '') return [];
  try {
    return [decodeLogResponse(text) ?? flatten(JSON.parse(text))];
  } catch (error) {
    if (error instanceof ProtocolError) throw error;
    const parts = splitObjects(text);
    if (parts.length < 2) throw new ProtocolError(`not JSON: ${text.slice(0, 80)}`);
    return parts.flatMap((part) => decodeLine(part));
  }
}

/** Splits `{…}{…}` into its objects. Any other text is returned as one part. */
function splitObjects(text: string): string[] {
  const parts: string[] = [];
  let depth = 0;
  let start = 0;
  let inString = false;
  for (let i = 0; i < text.length; i++) {
    const character = text[i];
    if (inString) {
      if (character === '\\') i++;
      else if (character === '"') inString = false;
    } else if (character === '"') inString = true;
    else if (character === '{') depth++;
    else if (character === '}') {
      depth--;
      if (depth !== 0) continue;
      parts.push(text.slice(start, i + 1));
      start = i + 1;
    }
  }
  return text.slice(start).trim() === '' ? parts : [text];
}

function flatten(parsed: unknown): Received {
  if (!isObject(parsed)) throw new ProtocolError('a message must be an object');
  const request = own(parsed, 'request', {});
  if (!isObject(request)) throw new ProtocolError('request must be an object');
  return {
    type: integer(parsed, 'type'),
    id: integer(request, 'id'),
    no: integer(request, 'no'),
    noset: own(request, 'noset') === true,
    entry: integer(own(parsed, 'entry') === undefined ? request : parsed, 'entry'),
    value: text(parsed, 'value'),
    read: own(parsed, 'read') === true,
    watch: own(parsed, 'watch') === true,
    save: text(parsed, 'save'),
    load: text(parsed, 'load'),
    origin: text(parsed, 'origin'),
    activation: text(parsed, 'activation'),
    commit: text(parsed, 'commit'),
    error: text(parsed, 'error'),
    leaderaddress: text(parsed, 'leaderaddress'),
    leaderport: text(parsed, 'leaderport'),
    leaderhost: text(parsed, 'leaderhost'),
    members: text(parsed, 'members'),
    cluster: text(parsed, 'cluster'),
    time_ms: integer(parsed, 'time_ms'),
    later: own(parsed, 'later') === true,
    called: text(parsed, 'called'),
    outcome: text(parsed, 'outcome'),
    answer: text(parsed, 'answer'),
  };
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Returns an own property, never an inherited one, or `absent`. */
function own(object: object, field: string, absent?: unknown): unknown {
  return Object.hasOwn(object, field) ? (object as Readonly<Record<string, unknown>>)[field] : absent;
}

function integer(object: object, field: string): number {
  const value = own(object, field, 0);
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value;
  throw new ProtocolError(`${field} must be an integer from 0 to 2^53 - 1`);
}

function text(object: object, field: string): string {
  const value = own(object, field, '');
  if (typeof value === 'string') return value;
  throw new ProtocolError(`${field} must be a string`);
}

const SECRET = /(px[kt]1)\.[\w.-]*/g;

/** Redacts tokens and keys in an error message, leaving only their prefix. */
export function withoutSecrets(text: string): string {
  return text.replaceAll(SECRET, '$1.…');
}

/** The address of a node. */
export interface ServerAddress {
  readonly host: string;
  readonly port: number;
}

/** The host of a server that is given as a bare port. */
const DEFAULT_HOST = '127.0.0.1';

/**
 * Parses `HOST:PORT` or `PORT` items, comma-separated or as a list. A bare port refers to 127.0.0.1. Throws a
 * RangeError that identifies the invalid item.
 */
export function parseServers(servers: string | readonly string[]): ServerAddress[] {
  const parts = (typeof servers === 'string' ? [servers] : servers).flatMap((part) => part.split(','));
  const named = parts.map((part) => part.trim()).filter((part) => part !== '');
  if (named.length === 0) throw new RangeError('no server given: specify at least one HOST:PORT or PORT');
  return named.map(parseServer);
}

/** Parses a member list from a node, skipping invalid items. */
export function serversIn(members: string): ServerAddress[] {
  return members.split(',').flatMap((member) => readServer(member) ?? []);
}

function parseServer(server: string): ServerAddress {
  const found = readServer(server);
  if (found !== undefined) return found;
  throw new RangeError(
    `"${withoutSecrets(server)}" is not a server address: use HOST:PORT or PORT, with a port from 1 to 65535`,
  );
}

function readServer(server: string): ServerAddress | undefined {
  const colon = server.lastIndexOf(':');
  const named = colon < 0 ? DEFAULT_HOST : server.slice(0, colon);
  const host = /^\[(.*)\]$/.exec(named)?.[1] ?? named;
  const port = server.slice(colon + 1);
  if (host !== '' && /^[0-9]{1,5}$/.test(port) && Number(port) >= 1 && Number(port) <= 65_535) {
    return { host, port: Number(port) };
  }
  return undefined;
}

/** Formats an address as `HOST:PORT`, with an IPv6 address in brackets. */
export function formatServer({ host, port }: ServerAddress): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}
