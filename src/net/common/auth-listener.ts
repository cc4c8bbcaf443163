import type { Socket } from 'node:net';
import { answerAgent, type ProvenAgent } from '../../keys/handshake.js';
import { ClientTls } from './client-tls.js';
import { onFirstByte } from './first-byte.js';
import { PURPOSES, type AuthConfig } from './auth-config.js';
import { HandshakeLimiter } from './handshake-limiter.js';
import { plainHost } from './hosts.js';
import { UnauthenticatedConnections, type EvictionReason } from './unauthenticated-connections.js';

/** How long a TLS handshake may take. */
const HANDSHAKE_MS = 5_000;

/** How long somebody may take to show a token: people type. */
const TOKEN_MS = 60_000;

/** A connection that has come in. Its client stays a stranger until `know` is called. */
export interface IncomingConnection {
  /** Gives what the client says, decrypted if it came over TLS. */
  readonly socket: Socket;
  readonly is_plain: boolean;
  /** The TCP connection, which carries `socket`, or is the same. */
  readonly below: Socket;
  /** The client has shown who it is: from now on no other stranger pushes it out. */
  readonly know: () => void;
  /** The client has said something that anybody may say, and gets new time. */
  readonly stay: () => void;
}

export interface AuthListenerOptions {
  readonly guard: AuthConfig;
  /** How many strangers there may be. */
  readonly max_strangers: number;
  /** How long a client may stay that has said what anybody may say; as long as for a token, if absent. */
  readonly stay_ms?: number;
  /** Has to listen to the socket at once. */
  readonly onConnection: (incoming: IncomingConnection) => void;
  /** An agent has proved itself, and wants to talk. Absent: none has any business here. */
  readonly onAgent?: (incoming: IncomingConnection, agent: ProvenAgent) => void;
  readonly onPutOut: (why: EvictionReason | 'no-agent') => void;
}

/**
 * All connections to a node with a key come in here. The first byte says how a client speaks, and the client has a limited time to
 * show who it is. Until then it costs the node little, and takes no known client's place.
 */
export class AuthListener {
  readonly #options: AuthListenerOptions;
  readonly #strangers: UnauthenticatedConnections;
  readonly #handshakes = new HandshakeLimiter();
  readonly #tls: ClientTls;
  /** Connections that were not handed on, or only for a seal. */
  readonly #sockets = new Set<Socket>();

  constructor(options: AuthListenerOptions) {
    this.#options = options;
    this.#strangers = new UnauthenticatedConnections(options.max_strangers, options.onPutOut);
    this.#tls = new ClientTls(options.guard);
  }

  /** How many clients have not shown yet who they are. */
  get strangers(): number {
    return this.#strangers.size;
  }

  enter(socket: Socket): void {
    socket.on('error', () => undefined);
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
    this.#strangers.give(socket, TOKEN_MS);
    onFirstByte(socket, (caller) => {
      if (caller === 'agent' && this.#options.onAgent === undefined) return void socket.destroy();
      if (caller === 'plain') return this.#handOn(socket, socket);
      this.#strangers.give(socket, HANDSHAKE_MS);
      // A socket that TLS reads reports no end. Without this, the node would wait for a client that has left.
      socket.once('end', () => socket.destroy());
      this.#handshakes.add(hostOf(socket), () => {
        if (socket.destroyed) return false;
        if (caller === 'tls') this.#admitClient(socket);
        else void this.#admitAgent(socket);
        return true;
      });
    });
  }

  /** Ends all connections that were not handed on. */
  close(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #admitClient(socket: Socket): void {
    this.#tls.begin(socket, (secure) => {
      this.#strangers.give(socket, TOKEN_MS);
      this.#handOn(secure, socket);
    });
  }

  #handOn(socket: Socket, below: Socket): void {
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
      // It may have said its last word, and waits for the answer.
      agent.socket.allowHalfOpen = true;
      this.#sockets.delete(socket);
      onAgent(incoming, agent);
    } else socket.destroy();
  }

  /** `below`: the connection itself. */
  #incoming(socket: Socket, below: Socket): IncomingConnection {
    const host = hostOf(below);
    let isKnown = false;
    return {
      socket,
      is_plain: socket === below,
      below,
      know: () => {
        isKnown = true;
        this.#strangers.know(below);
        this.#handshakes.trust(host);
      },
      stay: () => {
        if (!isKnown) this.#strangers.give(below, this.#options.stay_ms ?? TOKEN_MS);
      },
    };
  }
}

function hostOf({ remoteAddress = '' }: Socket): string {
  return plainHost(remoteAddress);
}
