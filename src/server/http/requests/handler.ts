/**
 * Serves the application's requests over HTTP (`--http-requests`): `/requests`, `/reads`, `/sessions` and
 * `/kv`.
 *
 * `answer` checks the client's role, the method, the origin and the limit on pending requests, and then runs
 * the route's `Action`. Any node accepts a request and forwards it to the leader, because nodes do not know
 * each other's HTTP addresses and so cannot redirect.
 *
 * Invariants:
 *
 * - The body is read only after these checks have passed.
 * - A write is not sent to the cluster if its client has disconnected.
 * - An error from the cluster states whether the request may have been executed. For a write that was sent,
 *   it includes the idempotency key with which the client can retry safely.
 * - An event stream is authorized again before each chunk, because a token can expire or be revoked.
 */
import { addAbortListener } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Answer as Reply, WatchEvent, RequestError } from 'paxosd/client';
import type { Role } from '../../../keys/roles.js';
import { allowed, type Answer, type ClientAccess, type RequestRoutes } from '../routes.js';
import { Bodies } from './body.js';
import { clientLibrary } from './client-library.js';
import { disconnectionOf } from './disconnection.js';
import type { Right } from './node-credentials.js';
import { eventStream, lastEntry, NO_EVENTS, wantsEvents, type WatchUpdate } from './events.js';
import type { OpenStreams } from './open-streams.js';
import { readKey, type Key } from './idempotency-key.js';
import type { RequestForwarder } from './request-forwarder.js';
import { refused, statusOf, wantsText, write, type Answered, type Outcome, type Refused } from './outcome.js';
import { whyUnsupported } from './unsupported.js';
import { polled } from '../../../net/common/after-polling.js';
import { whyNotFromPage, whyNotUnderName } from '../cross-site.js';

export interface RequestHandlerOptions {
  /** Forwards requests to the cluster; undefined without `--http-requests`. */
  readonly forwarder: RequestForwarder | undefined;
  /** Accepted host names, in addition to IP addresses. */
  readonly names: () => readonly string[];
  readonly streams: OpenStreams;
  readonly bodies?: Bodies;
  /** Maximum number of concurrent requests, each of which holds a connection and a value. */
  readonly max_open?: number;
}

/** An authorized request. */
interface RequestContext {
  readonly forwarder: RequestForwarder;
  /** Reads the body. */
  readonly body: () => ReturnType<Bodies['read']>;
  readonly key: Key | undefined;
  /** The client's highest right. */
  readonly right: Right;
  /** The path parameter, if the route has one. */
  readonly name: string;
  /** Aborted when the client disconnects. */
  readonly signal: AbortSignal;
  /** False as soon as the client's end of the connection has arrived, which precedes `signal`. */
  readonly isConnected: () => boolean;
  /** Registers the request as an event stream. Returns the signal that ends it, or why there is no room for it. */
  readonly openStream: () => AbortSignal | string;
  /** Set for a watch: the entry of the last event that the client received, or null if it has none. */
  readonly since: number | null | Refused | undefined;
}

interface Action {
  readonly role: Role;
  /** Whether the action supports idempotency keys. */
  readonly is_keyed?: true;
  readonly act: (context: RequestContext) => Promise<Outcome>;
}

/** The path parameter of each route that has one. */
const NAMES: Readonly<Record<string, string>> = { '/reads/': '{value}', '/kv/': '{key}' };

/** Actions by path and method. A path that ends with `/` takes a parameter. */
const ACTIONS: Readonly<Record<string, Readonly<Record<string, Action>>>> = {
  '/requests': { POST: { role: 'write', is_keyed: true, act: request } },
  '/reads': { POST: { role: 'read', act: read } },
  '/reads/': { GET: { role: 'read', act: readName } },
  '/sessions': { POST: { role: 'write', act: openSession } },
  '/kv/': { GET: { role: 'read', act: getKey }, PUT: { role: 'write', is_keyed: true, act: putKey } },
};

/** Default for `max_open`. */
const MAX_OPEN = 1024;

const CLOSED = refused(
  403,
  'not-allowed',
  'requests over HTTP are disabled; start the node with --http-requests',
);

export class RequestHandler implements RequestRoutes {
  readonly #options: RequestHandlerOptions;
  readonly #bodies: Bodies;
  #open = 0;

  constructor(options: RequestHandlerOptions) {
    this.#options = options;
    this.#bodies = options.bodies ?? new Bodies();
  }

  get paths(): readonly string[] {
    return Object.keys(ACTIONS).map((path) => `${path}${NAMES[path] ?? ''}`);
  }

  serves(path: string): boolean {
    return find(path) !== undefined;
  }

  async answer(
    request: IncomingMessage,
    response: ServerResponse,
    path: string,
    { has_token, credential, refusalTo }: ClientAccess,
  ): Promise<Answer> {
    const as_text = wantsText(request.headers.accept);
    const method = request.method === 'HEAD' ? 'GET' : (request.method ?? '');
    const { actions = {}, name = '' } = find(path) ?? {};
    const action = Object.hasOwn(actions, method) ? actions[method] : undefined;
    const refusal = refusalTo(action?.role ?? 'read');
    if (refusal !== undefined) return write(asRefusal(refusal), as_text);
    if (action === undefined) return write(wrongMethod(method, actions), as_text);
    const denial = this.#denialOf(request, has_token);
    if (denial !== undefined) return write(refused(403, 'not-allowed', denial), as_text);
    const { forwarder } = this.#options;
    if (forwarder === undefined) return write(CLOSED, as_text);
    const unsupported = whyUnsupported(request);
    if (unsupported !== undefined) return write(refused(400, 'unsupported', unsupported), as_text);
    const { max_open = MAX_OPEN } = this.#options;
    if (this.#open >= max_open) {
      return write(
        refused(503, 'overloaded', `${max_open} requests are already pending on this node`),
        as_text,
      );
    }
    const body = (): ReturnType<Bodies['read']> => this.#bodies.read(request, response);
    const right: Right = refusalTo('write') === undefined ? 'write' : 'read';
    this.#open++;
    try {
      const key = keyOf(action, request, credential);
      if (key !== undefined && 'status' in key) return write(key, as_text);
      const since = watchedSince(request);
      const openStream = (): AbortSignal | string => this.#openStream(response);
      const isConnected = (): boolean => request.socket.readable;
      const signal = disconnectionOf(request.socket);
      const context = { forwarder, body, key, name, right, signal, isConnected, openStream, since };
      const answer = write(await action.act(context), as_text);
      if (typeof answer.body === 'string') return answer;
      return { ...answer, body: takeWhile(answer.body, () => refusalTo(action.role) === undefined) };
    } finally {
      this.#open--;
    }
  }

  #openStream(response: ServerResponse): AbortSignal | string {
    const stream = new AbortController();
    if (response.closed) stream.abort();
    else response.once('close', () => stream.abort());
    return this.#options.streams.add(stream) ?? stream.signal;
  }

  close(): void {
    this.#options.forwarder?.close();
  }

  /**
   * Applies the cross-site checks. A request with a verified token cannot come from another site's page, so
   * its host name is not checked.
   */
  #denialOf({ headers }: IncomingMessage, has_token: boolean): string | undefined {
    return (
      whyNotFromPage(headers) ?? (has_token ? undefined : whyNotUnderName(headers.host, this.#options.names))
    );
  }
}

function find(path: string): { actions: Readonly<Record<string, Action>>; name: string } | undefined {
  const [, directory = '', name = ''] = /^(\/[^/]+\/)(.+)$/.exec(path) ?? [];
  const place = directory === '' ? path : directory;
  const actions = Object.hasOwn(ACTIONS, place) ? ACTIONS[place] : undefined;
  return actions === undefined || place.endsWith('/') !== (name !== '') ? undefined : { actions, name };
}

/** Ends a stream that has outlived its token, which can expire or be revoked. */
async function* takeWhile(
  chunks: Iterable<string> | AsyncIterable<string>,
  isAuthorized: () => boolean,
): AsyncGenerator<string, void> {
  for await (const chunk of chunks) {
    if (!isAuthorized()) return;
    yield chunk;
  }
}

/** Converts an authorization failure to the error format of requests. */
function asRefusal({ code, body, headers }: Answer): Outcome {
  const { error } = JSON.parse(typeof body === 'string' ? body : '{"error":"refused"}') as { error: string };
  return refused(code, 'not-allowed', error, headers);
}

function wrongMethod(method: string, actions: Readonly<Record<string, Action>>): Outcome {
  const allow = allowed(Object.keys(actions));
  return refused(405, 'wrong-method', `method ${method} is not allowed; use ${allow}`, { allow });
}

function keyOf(
  { is_keyed }: Action,
  { headers }: IncomingMessage,
  credential: ClientAccess['credential'],
): Key | Refused | undefined {
  const header = headers['idempotency-key'];
  return header === undefined || is_keyed !== true ? undefined : readKey(String(header), credential());
}

async function request(context: RequestContext): Promise<Outcome> {
  const body = await context.body();
  return 'status' in body ? body : log(context, body.text);
}

async function read({ forwarder, body, right, signal }: RequestContext): Promise<Outcome> {
  const text = await body();
  if ('status' in text) return text;
  return outcomeOf(() => forwarder.read(text.text, right, signal), 'read');
}

async function readName(context: RequestContext): Promise<Outcome> {
  const { forwarder, name, right, signal, since } = context;
  const value = decodeName(name);
  if (value === undefined) return BAD_NAME;
  if (since !== undefined) return watch(context, value, (event) => event);
  return outcomeOf(() => forwarder.read(value, right, signal), 'read');
}

/**
 * Streams the response to a read and each change of it. An error before the first event gets its own HTTP
 * status. A reconnecting client always gets 200, because browsers stop reconnecting after an error status.
 */
async function watch(
  { forwarder, right, openStream, since = null }: RequestContext,
  value: string,
  read: (event: WatchEvent) => WatchUpdate | undefined,
): Promise<Outcome> {
  if (since !== null && typeof since !== 'number') return since;
  const opened = openStream();
  if (typeof opened === 'string') {
    return since !== null ? { stream: NO_EVENTS } : refused(503, 'overloaded', opened);
  }
  const signal = opened;
  const all = forwarder.watch(value, right, signal, since ?? 0);
  if (since !== null) {
    const restart = (): AsyncIterable<WatchEvent> => forwarder.watch(value, right, signal, 0);
    return { stream: eventStream(mapUpdates(unlessRestored(all, restart), read)) };
  }
  try {
    const first = await all.next();
    // A generator that has not started, such as that of `mapUpdates`, does not pass `return` on to its
    // source.
    addAbortListener(signal, () => void all.return().catch(() => undefined));
    if (first.done === true) {
      return signal.aborted
        ? refused(503, 'no-leader', 'this node has no contact with a leader; retry at another node')
        : refused(503, 'stopping', 'this node is stopping; retry at another node');
    }
    const update = read(first.value);
    if (update !== undefined) return { stream: eventStream(mapUpdates(all, read), update) };
    await all.return();
    return OTHER_APPLICATION;
  } catch (error) {
    return refusalOf(error, 'read');
  }
}

/**
 * Restarts the watch if the client has seen entries beyond the end of the log, as after a restore from
 * backup.
 */
async function* unlessRestored(
  all: AsyncIterable<WatchEvent>,
  restart: () => AsyncIterable<WatchEvent>,
): AsyncGenerator<WatchEvent, void> {
  try {
    yield* all;
  } catch (error) {
    if (!isRequestError(error) || error.code !== 'not-known-chosen') throw error;
    yield* restart();
  }
}

async function* mapUpdates(
  all: AsyncIterable<WatchEvent>,
  read: (event: WatchEvent) => WatchUpdate | undefined,
): AsyncGenerator<WatchUpdate, void> {
  for await (const event of all) {
    const update = read(event);
    if (update === undefined) return;
    yield update;
  }
}

async function openSession({ forwarder }: RequestContext): Promise<Outcome> {
  return outcomeOf(async () => {
    const id = await forwarder.newSession();
    return { value: String(id), id, no: 1 };
  }, 'keyed');
}

async function getKey(context: RequestContext): Promise<Outcome> {
  const { forwarder, name, right, signal, since } = context;
  const key = decodeName(name);
  if (key === undefined) return BAD_NAME;
  const { decodeKvAnswer, encodeKvRequest } = await clientLibrary();
  const query = encodeKvRequest({ op: 'get', key });
  if (since !== undefined) {
    return watch(context, query, ({ value, entry }) => {
      const answer = decodeKvAnswer(value);
      return answer && { value: answer.ok ? answer.value : null, entry };
    });
  }
  const outcome = await outcomeOf(() => forwarder.read(query, right, signal), 'read');
  if ('status' in outcome) return outcome;
  const answer = decodeKvAnswer(outcome.value);
  if (answer === undefined) return OTHER_APPLICATION;
  return answer.ok ? { ...outcome, value: answer.value } : refused(404, 'no-such-key', answer.error);
}

async function putKey(context: RequestContext): Promise<Outcome> {
  const key = decodeName(context.name);
  if (key === undefined) return BAD_NAME;
  const body = await context.body();
  if ('status' in body) return body;
  const { decodeKvAnswer, encodeKvRequest } = await clientLibrary();
  const outcome = await log(context, encodeKvRequest({ op: 'put', key, value: body.text }));
  if ('status' in outcome) return outcome;
  const answer = decodeKvAnswer(outcome.value);
  if (answer?.ok === true) return { ...outcome, value: answer.value };
  const { key: asked } = outcome;
  return { status: 501, code: 'other-application', text: NOT_KV, certainty: 'executed', key: asked };
}

const NOT_KV = "the cluster's application is not the key-value store; POST to /requests and /reads instead";
const OTHER_APPLICATION = refused(501, 'other-application', NOT_KV);
const BAD_NAME = refused(400, 'malformed', 'the path contains invalid percent-encoding or is not UTF-8');

function decodeName(name: string): string | undefined {
  try {
    return decodeURIComponent(name);
  } catch {
    return undefined;
  }
}

const ABANDONED = refused(408, 'too-slow', 'the client closed its connection before the request was served');

async function log(
  { forwarder, key, signal, isConnected }: RequestContext,
  value: string,
): Promise<Answered | Refused> {
  // After a pause of this node, the end of the connection may be queued directly behind the request. The client
  // has then retried elsewhere, and this late copy would undo its later writes.
  await polled();
  if (!isConnected()) return ABANDONED;
  const send = () =>
    key === undefined ? forwarder.request(value, signal) : forwarder.requestOnce(key, value);
  const outcome = await outcomeOf(send, key === undefined ? 'write' : 'keyed');
  return key?.text === undefined ? outcome : { ...outcome, key: key.text };
}

type Kind = 'read' | 'write' | 'keyed';

/**
 * Converts the result of a request to an HTTP outcome. A client that sent no idempotency key receives one
 * only if it needs it to determine the outcome, which never applies to reads.
 */
async function outcomeOf(
  send: () => Promise<Partial<Reply> & Pick<Reply, 'value' | 'id' | 'no'>>,
  kind: Kind,
): Promise<Answered | Refused> {
  try {
    const { value, entry, ...asked } = await send();
    return { value, ...(entry !== undefined && { entry }), ...(kind === 'keyed' && nameOf(asked, kind)) };
  } catch (error) {
    return refusalOf(error, kind);
  }
}

function refusalOf(error: unknown, kind: Kind): Refused {
  // An error without a certainty occurred before the request was sent.
  if (!isRequestError(error)) return refused(503, 'unreachable', (error as Error).message);
  const { code, certainty, asked, message } = error;
  const detail = message === code ? '' : message.slice(code.length + 2);
  const text = code === 'closed' ? 'this node is stopping; retry at another node' : detail;
  return {
    status: statusOf(code, certainty, kind === 'keyed'),
    code,
    text,
    certainty,
    ...nameOf(asked, kind),
  };
}

function nameOf({ id, no }: Key, kind: Kind): { key?: string } {
  return kind === 'read' || id === 0 ? {} : { key: `${id}:${no}` };
}

function isRequestError(error: unknown): error is RequestError {
  return error instanceof Error && 'certainty' in error;
}

/** Returns where a watch resumes, or undefined if the request is not a watch. */
function watchedSince({ method, headers }: IncomingMessage): ReturnType<typeof lastEntry> | undefined {
  const is_watch = method === 'GET' && wantsEvents(headers.accept);
  return is_watch ? lastEntry(headers['last-event-id']) : undefined;
}
