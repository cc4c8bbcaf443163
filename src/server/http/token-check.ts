import type { IncomingHttpHeaders, IncomingMessage, Server } from 'node:http';
import type { Socket } from 'node:net';
import { Access, OVER_TLS } from '../../net/common/access.js';
import { AuthListener, type IncomingConnection } from '../../net/common/auth-listener.js';
import type { AuthConfig } from '../../net/common/auth-config.js';
import { isLocal } from '../../net/common/hosts.js';
import { json, type Answer, type Route } from './routes.js';

/** Limit on connections that have not presented a token. */
const MAX_UNAUTHENTICATED = 256;

const TOKEN_REQUIRED =
  'a token is required in the header "Authorization: Bearer pxt1…"; create one with "paxosd key client"';

/** Authenticates the HTTP connections and requests of a node with a key. */
export class TokenCheck {
  readonly #guard: AuthConfig;
  readonly #auth_listener: AuthListener;
  readonly #connections = new WeakMap<Socket, IncomingConnection>();
  /** The last valid token of each connection. As over TCP, only its expiry and the keys are checked again. */
  readonly #verified = new WeakMap<Socket, { readonly token: string; readonly access: Access }>();

  /** `idle_ms` is the idle timeout for clients without a token. */
  constructor(server: Server, guard: AuthConfig, idle_ms: number) {
    this.#guard = guard;
    const serve = server.listeners('connection');
    server.removeAllListeners('connection');
    this.#auth_listener = new AuthListener({
      guard,
      max_unauthenticated: MAX_UNAUTHENTICATED,
      stay_ms: idle_ms,
      onConnection: (incoming) => {
        this.#connections.set(incoming.socket, incoming);
        for (const listener of serve) listener.call(server, incoming.socket);
      },
      onPutOut: () => undefined,
    });
    server.on('connection', (socket: Socket) => this.#auth_listener.enter(socket));
  }

  /** Returns the TCP socket underneath a possibly encrypted one; undefined for an unknown socket. */
  below(socket: Socket): Socket | undefined {
    return this.#connections.get(socket)?.below;
  }

  /** Returns the error response for an unauthorized request; undefined if it is authorized. */
  refusalTo({ socket, headers }: IncomingMessage, open_to: Route['open_to']): Answer | undefined {
    const incoming = this.#connections.get(socket);
    if (open_to === 'everybody') {
      incoming?.stay();
      return undefined;
    }
    if (incoming?.is_plain !== false && this.#guard.plain !== 'all' && !isLocal(socket)) {
      return json(403, { error: OVER_TLS });
    }
    const access = this.#accessWith(bearerToken(headers), socket);
    if (typeof access === 'string') return unknown(access);
    if (access.whyNotAs(open_to) !== undefined) return unknown(TOKEN_REQUIRED);
    incoming?.know();
    return undefined;
  }

  /** The name in the token of a request that `refusalTo` has just authorized; undefined without a token. */
  credentialOf({ socket, headers }: IncomingMessage): string | undefined {
    const last = this.#verified.get(socket);
    return last?.token === bearerToken(headers) ? last?.access.token_name : undefined;
  }

  /** Returns the permissions of a token, or why it is invalid. */
  #accessWith(token: string | undefined, socket: Socket): Access | string {
    if (token === undefined) return new Access(this.#guard);
    const last = this.#verified.get(socket);
    if (last?.token === token && last.access.whyOver() === undefined) return last.access;
    const access = new Access(this.#guard);
    const denial = access.show(token);
    if (denial === undefined) this.#verified.set(socket, { token, access });
    return denial ?? access;
  }

  close(): void {
    this.#auth_listener.close();
  }
}

export function bearerToken({ authorization = '' }: IncomingHttpHeaders): string | undefined {
  return /^Bearer +(\S+)$/i.exec(authorization)?.[1];
}

function unknown(error: string): Answer {
  return json(401, { error }, { 'www-authenticate': 'Bearer' });
}
