import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http';
import type { Role } from '../../keys/roles.js';

/** The parts of an HTTP request that a route needs. */
export interface RouteRequest {
  readonly method: string;
  readonly path: string;
  readonly query: URLSearchParams;
  readonly headers: IncomingHttpHeaders;
}

export interface Answer {
  readonly code: number;
  /** The content type. */
  readonly type: string;
  /** A long body is an iterable, whose next chunk is produced after the previous one has been sent. */
  readonly body: string | Iterable<string> | AsyncIterable<string>;
  /** How long the client may stop reading before the connection is closed. */
  readonly send_timeout_ms?: number;
  readonly headers?: Readonly<Record<string, string>>;
}

/** The handler of one path. */
export interface Route {
  /** The supported methods. GET implies HEAD. */
  readonly methods: readonly string[];
  /** The role required if the node has a key; `everybody` needs no token. */
  readonly open_to: Role | 'everybody';
  /** Whether the body is JSON that may quote a command, whose arguments only an operator may see. */
  readonly quotes_commands?: boolean;
  readonly answer: (request: RouteRequest) => Answer | Promise<Answer>;
}

export type Routes = Readonly<Record<string, Route>>;

/** The authorization of one request. */
export interface ClientAccess {
  /** Whether the request has a token that the node verifies. A node without a key verifies none. */
  readonly has_token: boolean;
  /** Returns the name in that token. */
  readonly credential: () => string | undefined;
  /** Returns the error response if the client lacks the role now, and undefined otherwise. */
  readonly refusalTo: (role: Role) => Answer | undefined;
}

/** Serves the paths whose requests have a body or wait for the cluster. */
export interface RequestRoutes {
  /** Its paths, as spelled in docs/openapi.json. */
  readonly paths: readonly string[];
  serves(path: string): boolean;
  answer(
    request: IncomingMessage,
    response: ServerResponse,
    path: string,
    client: ClientAccess,
  ): Promise<Answer>;
  /** Fails all pending requests. */
  close(): void;
}

/** Creates a JSON response. */
export function json(code: number, body: object, headers?: Answer['headers']): Answer {
  return { code, type: 'application/json', body: JSON.stringify(body), ...(headers && { headers }) };
}

/** Returns the value of the Allow header for these methods. */
export function allowed(methods: readonly string[]): string {
  return methods.flatMap((method) => (method === 'GET' ? ['GET', 'HEAD'] : [method])).join(', ');
}
