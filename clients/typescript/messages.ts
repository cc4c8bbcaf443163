import { unquote } from './long-text.js';

/**
 * The messages between a node and its clients and applications (spec.md, "Messages"), and how they are written and
 * read. Zero values are left out on the wire and read back as 0, "" and false (spec.md, "Encoding").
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

/** The longest line taken from a node, in characters; more means that it doesn't speak this protocol. */
export const MAX_LINE_LENGTH = 16 * 1024 * 1024;

/** The largest value that any cluster takes, as counted by `valueCost`: a constant of the format (spec.md, "Limits"). */
export const MAX_VALUE_COST = 1_048_576;

/** What is longer is large for a node, which reads no second one from a connection before it has answered the first. */
export const LARGE_LENGTH = 65_034;

/**
 * The length of a value's JSON text under the worst escaping in use, for each UTF-16 unit: two for `"`, `\` and `/`;
 * six for control characters, `<`, `>`, `&` and whatever is beyond ASCII; one for the rest (spec.md, "Limits").
 */
export function valueCost(value: string): number {
  const two = value.match(/["\\/]/g)?.length ?? 0;
  // Without the flag u, each match is one UTF-16 unit.
  const six = value.match(/[^\x20-\x7e]|[<>&]/g)?.length ?? 0;
  return value.length + two + 5 * six;
}

/** Whether nodes will take a value. A larger one is better refused here: a node may cut its line off unread. */
export function isLoggable(value: string): boolean {
  return value.length * 6 <= MAX_VALUE_COST || valueCost(value) <= MAX_VALUE_COST;
}

/** A received message, flat and complete: what was absent holds its zero value. */
export interface Received {
  readonly type: number;
  readonly id: number;
  readonly no: number;
  readonly noset: boolean;
  readonly entry: number;
  readonly value: string;
  /** Off the log: a LogResponse that only asks, or an answer that no entry holds. */
  readonly read: boolean;
  /** The answer to a read comes again whenever it changes. */
  readonly watch: boolean;
  /** A LogResponse that holds no entry: the file to write the state to, or to read it from. */
  readonly save: string;
  readonly load: string;
  readonly error: string;
  readonly leaderaddress: string;
  readonly leaderport: string;
  /** Of a ClientRedirect: the number of the leader's machine, if `leaderaddress` is a name. */
  readonly leaderhost: string;
  /** Of a ClientConn: where the members are, if they have changed. */
  readonly members: string;
  /** Of a ClientConn: the name of the node's cluster. */
  readonly cluster: string;
  /** Of a LogResponse: when the value was logged, in milliseconds since 1970. */
  readonly time_ms: number;
  /** The application has said this value to itself; if a call has ended, its name, what came of it, and what it printed. */
  readonly later: boolean;
  readonly called: string;
  readonly outcome: string;
  readonly answer: string;
}

/** An entry that no log ever reaches. */
const BEYOND_ALL_ENTRIES = Number.MAX_SAFE_INTEGER;

/**
 * Asks a node for a sign of life: any node says at once that it doesn't know this entry, whatever else it waits for
 * (spec.md, "Responses").
 */
export const LIFE_QUESTION = {
  type: MessageType.ClientRequest,
  request: { noset: true, entry: BEYOND_ALL_ENTRIES },
} as const;

/** Whether a message answers `LIFE_QUESTION`. */
export function isSignOfLife({ no, noset, entry }: Received): boolean {
  return no === 0 && noset && entry === BEYOND_ALL_ENTRIES;
}

/** What arrived is not a message of this protocol; nothing more can be read from the connection. */
export class ProtocolError extends Error {
  override readonly name = 'ProtocolError';
}

/** One message as it travels: a line of JSON with its newline, without its zero values. */
export function encodeLine(message: object): string {
  return `${JSON.stringify(message, withoutZero)}\n`;
}

function withoutZero(_key: string, value: unknown): unknown {
  const isZero =
    value === 0 || value === '' || value === false || (Array.isArray(value) && value.length === 0);
  return isZero ? undefined : value;
}

const NUMBER = '([1-9]\\d{0,14})';
/** How a LogResponse begins as nodes write it, up to its value, whose JSON text is nearly all that follows. */
const LOG_RESPONSE = new RegExp(
  `^\\{"type":${MessageType.LogResponse},"fromaddress":"[\\d.]+","fromport":"\\d+",` +
    `"request":\\{"id":${NUMBER},"no":${NUMBER},"entry":${NUMBER}(,"noset":true)?\\},"entry":${NUMBER},"value":(?=")`,
);
/** How it ends behind a value: of a read, and for a program that is told the time. */
const END = /(,"read":true)?(?:,"time_ms":([1-9]\d{0,14}))?\}$/;
const END_LENGTH = ',"read":true,"time_ms":123456789012345}'.length;

/** Applications read hardly anything else: to parse only its value takes half the time. Undefined for any other line. */
export function decodeLogResponse(line: string): Received | undefined {
  const parts = LOG_RESPONSE.exec(line);
  if (parts === null || !line.endsWith('}')) return undefined;
  const [opening, id, no, , noset, entry] = parts;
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

/** What a text in quotes says; undefined if it ends before its last one. */
function parseString(literal: string): string | undefined {
  try {
    return unquote(literal);
  } catch {
    return undefined;
  }
}

/** Reads a line: usually one message, but several objects on a line are taken too. Throws ProtocolError. */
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

/** Cuts `{…}{…}` into its objects; text that isn't made of them comes back in one piece. */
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
    else if (character === '}' && --depth === 0) {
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
    type: wholeNumber(parsed, 'type'),
    id: wholeNumber(request, 'id'),
    no: wholeNumber(request, 'no'),
    noset: own(request, 'noset') === true,
    entry: wholeNumber(own(parsed, 'entry') === undefined ? request : parsed, 'entry'),
    value: text(parsed, 'value'),
    read: own(parsed, 'read') === true,
    watch: own(parsed, 'watch') === true,
    save: text(parsed, 'save'),
    load: text(parsed, 'load'),
    error: text(parsed, 'error'),
    leaderaddress: text(parsed, 'leaderaddress'),
    leaderport: text(parsed, 'leaderport'),
    leaderhost: text(parsed, 'leaderhost'),
    members: text(parsed, 'members'),
    cluster: text(parsed, 'cluster'),
    time_ms: wholeNumber(parsed, 'time_ms'),
    later: own(parsed, 'later') === true,
    called: text(parsed, 'called'),
    outcome: text(parsed, 'outcome'),
    answer: text(parsed, 'answer'),
  };
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** A field of the object itself, never one that every object inherits; or what an absent one stands for. */
function own(object: object, field: string, absent?: unknown): unknown {
  return Object.hasOwn(object, field) ? (object as Readonly<Record<string, unknown>>)[field] : absent;
}

function wholeNumber(object: object, field: string): number {
  const value = own(object, field, 0);
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value;
  throw new ProtocolError(`${field} must be a whole number from 0 to 2^53 - 1`);
}

function text(object: object, field: string): string {
  const value = own(object, field, '');
  if (typeof value === 'string') return value;
  throw new ProtocolError(`${field} must be a string`);
}

const SECRET = /(px[kt]1)\.[\w.-]*/g;

/** Text for an error: of a token or a key in it only the beginning is left. */
export function withoutSecrets(text: string): string {
  return text.replaceAll(SECRET, '$1.…');
}

/** Where a node listens. */
export interface ServerAddress {
  readonly host: string;
  readonly port: number;
}

/** Where a bare port is looked for. */
const DEFAULT_HOST = '127.0.0.1';

/**
 * Reads `HOST:PORT` or `PORT`, several of them separated by commas or as a list. A bare port is on 127.0.0.1.
 * Throws RangeError that says which one is wrong.
 */
export function parseServers(servers: string | readonly string[]): ServerAddress[] {
  const parts = (typeof servers === 'string' ? [servers] : servers).flatMap((part) => part.split(','));
  const named = parts.map((part) => part.trim()).filter((part) => part !== '');
  if (named.length === 0) throw new RangeError('no server given: name at least one HOST:PORT or PORT');
  return named.map(parseServer);
}

/** The servers that a node names; what makes no sense among them is passed over. */
export function serversIn(members: string): ServerAddress[] {
  return members.split(',').flatMap((member) => readServer(member) ?? []);
}

function parseServer(server: string): ServerAddress {
  const found = readServer(server);
  if (found !== undefined) return found;
  throw new RangeError(
    `"${withoutSecrets(server)}" is not a server: write HOST:PORT or PORT, with a port from 1 to 65535`,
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

/** `HOST:PORT`, as people write it; an IPv6 address stands in brackets. */
export function formatServer({ host, port }: ServerAddress): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}
