import type { Socket } from 'node:net';
import { answerAgent, type AuthenticatedAgent } from '../../keys/handshake.js';
import { ClientTls } from './client-tls.js';
import { onFirstByte } from './first-byte.js';
import { PURPOSES, type AuthConfig } from './auth-config.js';
import { HandshakeLimiter } from './handshake-limiter.js';
import { plainHost } from './hosts.js';
import { UnauthenticatedConnections, type EvictionReason } from './unauthenticated-connections.js';

/** Timeout for a TLS handshake. */
const HANDSHAKE_MS = 5_000;

/** Timeout for presenting a token. It allows for typing one interactively. */
const TOKEN_MS = 60_000;

/** An accepted connection. It can be evicted until it is marked as authenticated. */
export interface IncomingConnection {
  /** The client's stream, decrypted if it uses TLS. */
  readonly socket: Socket;
  readonly is_plain: boolean;
  /** The underlying TCP socket; equal to `socket` for plaintext. */
  readonly below: Socket;
  /** Marks the client as authenticated, which protects it from eviction. */
  readonly know: () => void;
  /** Extends the timeout after a request that needs no authentication. */
  readonly stay: () => void;
}

export interface AuthListenerOptions {
  readonly guard: AuthConfig;
  /** Maximum number of unauthenticated connections. */
  readonly max_unauthenticated: number;
  /** Timeout after a request that needs no authentication. Defaults to `TOKEN_MS`. */
  readonly stay_ms?: number;
  /** Must attach its socket listeners synchronously. */
  readonly onConnection: (incoming: IncomingConnection) => void;
  /** Receives an authenticated agent connection. If absent, agents are rejected. */
  readonly onAgent?: (incoming: IncomingConnection, agent: AuthenticatedAgent) => void;
  readonly onPutOut: (why: EvictionReason | 'no-agent') => void;
}

/**
 * Accepts all connections to a node with a key. The first byte selects the protocol, and the client then has
 * a limited time to authenticate. Until then it uses few resources and no client slot.
 */
export class AuthListener {
  readonly #options: AuthListenerOptions;
  readonly #unauthenticated: UnauthenticatedConnections;
  readonly #handshakes = new HandshakeLimiter();
  readonly #tls: ClientTls;
  /** Connections still owned by this listener, including those for seal negotiation. */
  readonly #sockets = new Set<Socket>();

  constructor(options: AuthListenerOptions) {
    this.#options = options;
    this.#unauthenticated = new UnauthenticatedConnections(options.max_unauthenticated, options.onPutOut);
    this.#tls = new ClientTls(options.guard);
  }

  /** Number of unauthenticated connections. */
  get unauthenticated(): number {
    return this.#unauthenticated.size;
  }

  enter(socket: Socket): void {
    socket.on('error', () => undefined);
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
    this.#unauthenticated.setTimeout(socket, TOKEN_MS);
    onFirstByte(socket, (caller) => {
      if (caller === 'agent' && this.#options.onAgent === undefined) return void socket.destroy();
      if (caller === 'plain') return this.#deliver(socket, socket);
      this.#unauthenticated.setTimeout(socket, HANDSHAKE_MS);
      // A TLS wrapper does not report the end of the stream during the handshake, so a disconnect would go
      // unnoticed.
      socket.once('end', () => socket.destroy());
      this.#handshakes.add(hostOf(socket), () => {
        if (socket.destroyed) return false;
        if (caller === 'tls') this.#admitClient(socket);
        else void this.#admitAgent(socket);
        return true;
      });
    });
  }

  /** Closes all connections still owned by this listener. */
  close(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #admitClient(socket: Socket): void {
    this.#tls.begin(socket, (secure) => {
      this.#unauthenticated.setTimeout(socket, TOKEN_MS);
      this.#deliver(secure, socket);
    });
  }

  #deliver(socket: Socket, below: Socket): void {
    this.#sockets.delete(below);
    this.#options.onConnection(this.#incoming(socket, below));
  }

  async #admitAgent(socket: Socket): Promise<void> {
    const { guard, onAgent, onPutOut } = this.#options;
    const agent = await answerAgent(socket, {
      keys: guard.keyring.keys,
      isPeer: (name) => guard.isPeer(name),
      isSelf: (name) => guard.isSelf(name),
      timeout_ms: HANDSHAKE_MS,
    }).catch(() => undefined);
    if (agent === undefined) {
      onPutOut('no-agent');
      return;
    }
    const incoming = this.#incoming(agent.socket, socket);
    incoming.know();
    if (agent.call.purpose === PURPOSES.seal) guard.onSeal(agent);
    else if (onAgent !== undefined && agent.call.purpose === PURPOSES.talk) {
      // The agent may half-close and then wait for the response.
      agent.socket.allowHalfOpen = true;
      this.#sockets.delete(socket);
      onAgent(incoming, agent);
    } else socket.destroy();
  }

  /** `below` is the underlying TCP socket. */
  #incoming(socket: Socket, below: Socket): IncomingConnection {
    const host = hostOf(below);
    let is_known = false;
    return {
      socket,
      is_plain: socket === below,
      below,
      know: () => {
        is_known = true;
        this.#unauthenticated.know(below);
        this.#handshakes.trust(host);
      },
      stay: () => {
        if (!is_known) this.#unauthenticated.setTimeout(below, this.#options.stay_ms ?? TOKEN_MS);
      },
    };
  }
}

function hostOf({ remoteAddress = '' }: Socket): string {
  return plainHost(remoteAddress);
}
