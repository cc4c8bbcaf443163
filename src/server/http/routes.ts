import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http';
import type { Role } from '../../keys/roles.js';

/** What somebody wants, as far as a route has to know. */
export interface RouteRequest {
  readonly method: string;
  readonly path: string;
  /** What stands behind the question mark. */
  readonly query: URLSearchParams;
  readonly headers: IncomingHttpHeaders;
}

export interface Answer {
  readonly code: number;
  /** What the body is, as `content-type` says it. */
  readonly type: string;
  /** A long body comes in parts, each made when the one before has left. */
  readonly body: string | Iterable<string> | AsyncIterable<string>;
  /** How long a client may take nothing of the parts until the server gives it up. */
  readonly patience_ms?: number;
  readonly headers?: Readonly<Record<string, string>>;
}

/** What is served at one path. */
export interface Route {
  /** Which methods it has; HEAD is GET without the body. */
  readonly methods: readonly string[];
  /** The role that a token must have if the node has a key. `everybody`: no token is needed. */
  readonly open_to: Role | 'everybody';
  readonly answer: (question: RouteRequest) => Answer | Promise<Answer>;
}

export type Routes = Readonly<Record<string, Route>>;

/** Serves paths whose requests have a body, or wait for the cluster. */
export interface RequestRoutes {
  /** Its paths, as docs/openapi.json has them. */
  readonly paths: readonly string[];
  serves(path: string): boolean;
  /** `refusalTo`: why the client may not do what needs a role; undefined: it may. */
  answer(
    request: IncomingMessage,
    response: ServerResponse,
    path: string,
    refusalTo: (role: Role) => Answer | undefined,
  ): Promise<Answer>;
  /** Tells clients that still wait that no answer will come from here. */
  close(): void;
}

/** An object, as JSON. */
export function json(code: number, body: object, headers?: Answer['headers']): Answer {
  return { code, type: 'application/json', body: JSON.stringify(body), ...(headers && { headers }) };
}

/** What the header `allow` says of a path with these methods. */
export function allowed(methods: readonly string[]): string {
  return methods.flatMap((method) => (method === 'GET' ? ['GET', 'HEAD'] : [method])).join(', ');
}
