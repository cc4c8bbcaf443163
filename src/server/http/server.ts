/**
 * The HTTP server behind `--http`. It authorizes a request, finds its route, and sends the route's `Answer`.
 * `open.ts` assembles the routes, and `requests/handler.ts` serves the requests for the application.
 *
 * Invariants:
 *
 * - Authorization precedes the route. With a cluster key, every route that is not public needs a token.
 *   Without one, the operators' routes are served only to the node's own machine, and never to another site's
 *   page. A request without a token must use one of the node's own names.
 * - The requests of one connection are served one at a time, in order.
 * - An error in a route becomes a 500 response, and does not stop the node.
 * - Clients cannot delay the protocol or a shutdown for long: connections and the requests per tick are limited,
 *   a long body yields to the event loop between its chunks, and `close` ends all connections after a grace period.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { pipeline } from 'node:stream/promises';
import { setImmediate, setTimeout } from 'node:timers/promises';
import { formatAddress, type Address } from '../../core/types/address.js';
import type { AuthConfig } from '../../net/common/auth-config.js';
import { isLocal } from '../../net/common/hosts.js';
import type { Log } from '../../common/logging.js';
import { errorCode } from '../../common/errors.js';
import { ListenError } from '../../net/common/listen-error.js';
import { withoutArguments } from '../../common/command-arguments.js';
import { withoutQuotedValues } from '../../common/quoted-values.js';
import { Turns } from '../../common/turns.js';
import { HttpConnections } from './connections.js';
import { inOrder } from './pipelining.js';
import { bearerToken, TokenCheck } from './token-check.js';
import { whyNotFromPage, whyNotUnderName } from './cross-site.js';
import { allowed, json, type Answer, type RequestRoutes, type Route, type Routes } from './routes.js';

/** Grace period for pending requests at shutdown. Another node may soon lead and complete them. */
const CLOSE_GRACE_MS = 500;

/** Time to deliver the error responses to requests that are still pending after the grace period. */
const FINAL_RESPONSE_MS = 200;

/** How long a client may stop reading a response. */
const SEND_TIMEOUT_MS = 30_000;

/**
 * Idle timeout. Load balancers keep connections for one to ten minutes and must close them first; otherwise a
 * request can race with the close and its outcome is unknown.
 */
export const HTTP_IDLE_MS = 620_000;

/** Default connection limit, ample for monitoring. */
const MAX_CONNECTIONS = 1_024;

/**
 * Requests that start in one tick, although every connection may have one. A report such as `/metrics` takes
 * milliseconds, so reports take their turns singly, and delay neither health checks nor the application's requests.
 */
const REQUESTS_PER_TICK = 64;

export interface HttpOptions {
  /**
   * Absent if the node has no key. With a key, all non-public routes need a token, and TLS from other
   * machines.
   */
  readonly guard?: AuthConfig | undefined;
  readonly requests?: RequestRoutes;
  readonly max_connections?: number;
  /** Idle timeout of connections. */
  readonly idle_ms?: number | undefined;
  /** Accepted host names, in addition to IP addresses. */
  readonly names?: () => readonly string[];
  readonly log?: Log;
}

export interface HttpServer {
  /** The bound port, which was chosen by the kernel if 0 was requested. */
  readonly port: number;
  close(): Promise<void>;
}

/** Starts an HTTP server for the routes. Rejects with a ListenError if the address is unavailable. */
export async function serveHttp(
  address: Address,
  routes: Routes,
  options: HttpOptions = {},
): Promise<HttpServer> {
  const {
    guard,
    requests,
    names = () => [],
    idle_ms = HTTP_IDLE_MS,
    max_connections = MAX_CONNECTIONS,
    log,
  } = options;
  const connections = new HttpConnections(max_connections, () =>
    log?.(
      'warn',
      'http-crowded',
      `HTTP connection limit of ${max_connections} reached; closing the connection that has been idle longest`,
    ),
  );
  const request_turns = new Turns(REQUESTS_PER_TICK);
  const report_turns = new Turns();
  const serve = inOrder((request, response) => {
    const { answered } = connections.serve(check?.below(request.socket) ?? request.socket, request);
    const turns = isReport(routes, request) ? report_turns : request_turns;
    void turns.next().then(async () => {
      if (request.destroyed) return;
      const answer = await answerTo(request, response, { routes, requests, check, names });
      answered();
      send(response, answer);
    });
  });
  const server = createServer({ keepAliveTimeout: idle_ms }, serve);
  // Handle `Expect: 100-continue` here, so that an unacceptable request is rejected before its body is sent.
  server.on('checkContinue', serve);
  const check = guard && new TokenCheck(server, guard, idle_ms);
  server.prependListener('connection', (socket: Socket) => connections.enter(socket));
  await listen(server, address);
  return {
    port: (server.address() as AddressInfo).port,
    close: async () => {
      check?.close();
      await close(server, () => requests?.close());
    },
  };
}

function isReport(routes: Routes, { url = '' }: IncomingMessage): boolean {
  const [path = ''] = url.split('?', 1);
  return Object.hasOwn(routes, path) && routes[path]?.open_to !== 'everybody';
}

interface Served {
  readonly routes: Routes;
  readonly requests: RequestRoutes | undefined;
  readonly check: TokenCheck | undefined;
  readonly names: () => readonly string[];
}

async function answerTo(
  request: IncomingMessage,
  response: ServerResponse,
  { routes, requests, check, names }: Served,
): Promise<Answer> {
  const { method = '', url = '', headers } = request;
  const [path = '', query] = url.split('?', 2);
  const has_token = check !== undefined && bearerToken(headers) !== undefined;
  if (requests?.serves(path) === true) {
    return requests
      .answer(request, response, path, {
        has_token,
        credential: () => check?.credentialOf(request),
        refusalTo: (role) => check?.refusalTo(request, role),
      })
      .catch((error: unknown) =>
        json(500, { error: `the request failed with an internal error: ${(error as Error).message}` }),
      );
  }
  const route = Object.hasOwn(routes, path) ? routes[path] : undefined;
  // Unknown paths need a role too, so that an unauthorized client cannot list the routes.
  const open_to = route?.open_to ?? 'monitor';
  const refusal =
    check === undefined ? refusalWithoutKey(request, open_to) : check.refusalTo(request, open_to);
  if (refusal !== undefined) return refusal;
  if (route === undefined) return notFound(path, [...Object.keys(routes), ...(requests?.paths ?? [])]);
  const route_method = methodFor(route, method);
  if (!route.methods.includes(route_method)) {
    const allow = allowed(route.methods);
    return json(405, { error: `method ${method} is not allowed for ${path}; use ${allow}` }, { allow });
  }
  try {
    const denial = open_to === 'everybody' ? undefined : whyRebound(headers.host, has_token, names);
    if (denial !== undefined) return json(403, { error: denial });
    const answer = await route.answer({
      method: route_method,
      path,
      query: new URLSearchParams(query),
      headers,
    });
    return route.quotes_commands === true ? filterStatus(answer, request, check) : answer;
  } catch (error) {
    // A failing route must not crash the node.
    return json(500, { error: `cannot generate the response: ${(error as Error).message}` });
  }
}

/** HAProxy's health check uses OPTIONS by default, so a public route serves that like GET. */
function methodFor({ open_to }: Route, method: string): string {
  return method === 'HEAD' || (method === 'OPTIONS' && open_to === 'everybody') ? 'GET' : method;
}

/** A page can rebind its own name to this node, but it has no token, and cannot omit the Host header. */
function whyRebound(
  host: string | undefined,
  has_token: boolean,
  names: Served['names'],
): string | undefined {
  return has_token || host === undefined ? undefined : whyNotUnderName(host, names);
}

/** Removes the arguments of commands and the users' values, unless the client's role permits them. */
function filterStatus(answer: Answer, request: IncomingMessage, check: TokenCheck | undefined): Answer {
  const is_operator = check !== undefined && check.refusalTo(request, 'operate') === undefined;
  if (is_operator || typeof answer.body !== 'string') return answer;
  const may_read_log = check?.refusalTo(request, 'app') === undefined;
  return { ...answer, body: withoutArguments(may_read_log ? answer.body : withoutQuotedValues(answer.body)) };
}

/**
 * A node without a key cannot identify operators, so it serves their routes only to local clients and never
 * to cross-site requests.
 */
function refusalWithoutKey(
  { socket, headers }: IncomingMessage,
  open_to: Route['open_to'],
): Answer | undefined {
  if (open_to !== 'operate') return undefined;
  const denial = isLocal(socket)
    ? whyNotFromPage(headers)
    : 'a node without a key serves this path only to its own machine';
  return denial === undefined ? undefined : json(403, { error: denial });
}

function notFound(path: string, known: readonly string[]): Answer {
  const paths = new Intl.ListFormat('en-GB').format(known);
  return json(404, { error: `${path} not found; the available paths are ${paths}` });
}

function send(response: ServerResponse, answer: Answer): void {
  const { code, type, body, send_timeout_ms = SEND_TIMEOUT_MS } = answer;
  // Responses are short-lived and specific to one client.
  const headers = { 'cache-control': 'no-store', ...answer.headers, 'content-type': type };
  if (typeof body === 'string') {
    response.writeHead(code, { ...headers, 'content-length': Buffer.byteLength(body) }).end(body);
    // The kernel usually accepts the whole response at once, and then no timer is needed.
    if (response.writableLength === 0) return;
  } else {
    response.writeHead(code, headers);
    // The client may have disconnected.
    pipeline(yieldingBetween(body), response).catch(() => undefined);
  }
  response.setTimeout(send_timeout_ms, () => response.destroy());
}

/** Yields to the event loop between chunks. */
async function* yieldingBetween(
  parts: Iterable<string> | AsyncIterable<string>,
): AsyncGenerator<string, void> {
  for await (const part of parts) {
    yield part;
    await setImmediate();
  }
}

function listen(server: Server, { address, port }: Address): Promise<void> {
  return new Promise((resolve, reject) => {
    // The listener stays registered, so that a later server error does not crash the node.
    server.on('error', (error: Error) => {
      const text = `--http: cannot listen on ${formatAddress({ address, port })}: ${error.message}`;
      reject(new ListenError(errorCode(error), text, error));
    });
    server.listen(Number(port), address, resolve);
  });
}

async function close(server: Server, closeConnections: () => void): Promise<void> {
  const closed = new Promise<boolean>((resolve) => server.close(() => resolve(true)));
  const isClosed = (within_ms: number): Promise<boolean> => {
    const timer = new AbortController();
    const late = setTimeout(within_ms, false, { signal: timer.signal }).catch(() => false);
    return Promise.race([closed, late]).finally(() => timer.abort());
  };
  const is_quiet = await isClosed(CLOSE_GRACE_MS);
  closeConnections();
  if (is_quiet || (await isClosed(FINAL_RESPONSE_MS))) return;
  server.closeAllConnections();
  await closed;
}
