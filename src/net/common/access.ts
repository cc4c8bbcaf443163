/**
 * Authorizes the messages of one connection to a node that has a cluster key.
 *
 * A peer is authenticated by its handshake. A client presents a token in a message, usually its first, and
 * has that token's role from then on. Without a token it has the anonymous role, if the node grants one.
 * `denialOf` compares the role with the one that the message needs.
 *
 * Invariants:
 *
 * - Every message is checked, so an expired token or a removed key takes effect on an open connection.
 * - `denialOf` never replaces the connection's token with another.
 * - Only peers may send greetings and tickets, or open a tunnel. While the cluster adopts a key, a plaintext
 *   connection from a member's host counts as a peer.
 */
import { MessageType, type Message } from '../../core/types/message.js';
import { holds, roleFor, type Role } from '../../keys/roles.js';
import { tokenRejectionReason, readToken, type Token } from '../../keys/token.js';
import { timeOf, type AuthConfig } from './auth-config.js';

/** The reason for denying a message. If `is_final`, the connection must be closed. */
export interface Denial {
  readonly text: string;
  readonly is_final: boolean;
}

/** An authenticated agent and the key that it used. */
export interface KnownAgent {
  readonly name: string;
  readonly key_name: string;
}

/** Properties of a connection that are known when it is accepted. */
export interface ConnectionOrigin {
  readonly agent?: KnownAgent;
  readonly is_plain?: boolean;
  /** The client may be an agent without a key, so it may send agent messages. */
  readonly may_be_peer?: boolean;
}

/** Whether only agents may send this message. */
function isForAgents(message: Message): boolean {
  return (
    message.type === MessageType.Empty && (message.greeting !== undefined || message.ticket !== undefined)
  );
}

/** Whether this is an agent message or a request for the raw log. */
function isForPeers(message: Message): boolean {
  return isForAgents(message) || (message.type === MessageType.ClientApp && message.request.noset);
}

/** Error text for a remote plaintext connection. Clients detect it by the word "TLS". */
export const OVER_TLS = 'this node requires TLS for connections from other machines';

const TOKEN_HINT = '{"type":11,"token":"pxt1…"}; "paxosd key client" creates one';

/** The permissions of each role, as worded in errors. */
const PERMISSIONS: Readonly<Record<Role, string>> = {
  monitor: 'see the status and the metrics',
  read: 'read',
  write: 'read and write',
  app: 'read and act as the application',
  operate: 'do everything',
};

export class Access {
  /** The remote member's name, if it has authenticated as an agent. */
  readonly agent: string | undefined;
  readonly #config: AuthConfig;
  /** Whether the connection is unencrypted. */
  readonly is_plain: boolean;
  readonly #agent_key: string | undefined;
  readonly #may_be_peer: boolean;
  #token: Token | undefined;
  /** The accepted token's text, which the client may repeat in every message. */
  #shown: string | undefined;
  /** The keyring against which the credentials were last validated. */
  #keyring: AuthConfig['keyring'];
  #is_known: boolean;
  #is_peer: boolean;

  constructor(guard: AuthConfig, { agent, is_plain = false, may_be_peer = false }: ConnectionOrigin = {}) {
    this.is_plain = is_plain;
    this.#may_be_peer = may_be_peer;
    this.#is_peer = agent !== undefined;
    this.#config = guard;
    this.#keyring = guard.keyring;
    this.agent = agent?.name;
    this.#agent_key = agent?.key_name;
    this.#is_known = agent !== undefined;
  }

  /** Whether the client has authenticated, or has sent a request that is allowed without a token. */
  get is_known(): boolean {
    return this.#is_known;
  }

  /** Whether the client is an authenticated agent or is accepted as a plaintext agent. */
  get is_peer(): boolean {
    return this.#is_peer;
  }

  /** Whether the client may open a proxy tunnel, in which it reports the addresses of other clients. */
  get may_tunnel(): boolean {
    return (this.agent !== undefined || this.#may_be_peer) && this.whyOver() === undefined;
  }

  get role(): Role | undefined {
    return this.agent === undefined ? (this.#token?.role ?? this.#config.anonymous) : 'operate';
  }

  /** The name in the client's token. */
  get token_name(): string | undefined {
    return this.#token?.name;
  }

  /** The key that signed the client's token or authenticated the agent. */
  get key_name(): string | undefined {
    return this.#token?.key_name ?? this.#agent_key;
  }

  /** Accepts the message's token, if any, and returns a denial if the message is not allowed. */
  denialOf(message: Message): Denial | undefined {
    const shown = 'token' in message ? message.token : undefined;
    if (shown !== undefined && shown !== this.#shown) {
      // A connection cannot change its identity.
      const refusal =
        this.#token === undefined
          ? this.show(shown)
          : 'this connection already uses another token; reconnect to use this one';
      if (refusal !== undefined) return { text: refusal, is_final: false };
    }
    const end = this.whyOver();
    if (end !== undefined) return { text: end, is_final: true };
    const text = this.#whyNot(message);
    if (text !== undefined) return { text, is_final: false };
    this.#is_known ||= isForAgents(message) || roleFor(message) !== undefined;
    return undefined;
  }

  /** Validates and adopts a token. On failure, returns the reason and keeps the previous token. */
  show(text: string): string | undefined {
    const { keyring } = this.#config;
    const read = readToken(keyring, text, timeOf(this.#config));
    if (!read.ok) return read.text;
    this.#keyring = keyring;
    this.#token = read.token;
    this.#shown = text;
    this.#is_known = true;
    return undefined;
  }

  /** Returns the reason if the client's token or the agent's key is no longer valid. */
  whyOver(): string | undefined {
    const { keyring } = this.#config;
    const token = this.#token;
    const ends = token !== undefined && token.ends_s !== 0;
    if (keyring === this.#keyring && !ends) return undefined;
    const text =
      this.#whyNoAgent(keyring) ?? (token && tokenRejectionReason(token, keyring, timeOf(this.#config)));
    if (text === undefined) this.#keyring = keyring;
    return text;
  }

  #whyNoAgent({ keys }: AuthConfig['keyring']): string | undefined {
    const name = this.#agent_key;
    if (name === undefined || keys.some((key) => key.name === name)) return undefined;
    return `the key ${name}, which authenticated this agent, is no longer valid`;
  }

  #whyNot(message: Message): string | undefined {
    if (this.#may_be_peer && isForPeers(message)) {
      this.#is_peer = true;
      return undefined;
    }
    if (isForAgents(message)) {
      return this.agent === undefined ? 'only authenticated agents may send this message' : undefined;
    }
    const needed = roleFor(message);
    const why = needed === undefined ? undefined : this.whyNotAs(needed);
    if (
      why !== undefined ||
      needed !== 'write' ||
      !this.#config.members_write ||
      holds(this.role, 'operate')
    ) {
      return why;
    }
    return 'this cluster replicates a program (--keep), so only its nodes and operators may use the log; use another cluster for other values';
  }

  /** Returns the reason if the client lacks the role. */
  whyNotAs(needed: Role): string | undefined {
    const { role } = this;
    if (holds(role, needed)) return undefined;
    if (this.#token !== undefined) {
      return `"${this.#token.name}" may ${PERMISSIONS[this.#token.role]}; this request requires role ${needed}`;
    }
    if (role === undefined) return `this node requires a token: ${TOKEN_HINT}`;
    return `clients without a token may ${PERMISSIONS[role]}; this request requires role ${needed}: ${TOKEN_HINT}`;
  }
}
