import { MessageType, type Message } from '../../core/types/message.js';
import { holds, roleFor, type Role } from '../../keys/roles.js';
import { objectionTo, readToken, type Token } from '../../keys/token.js';
import { timeOf, type AuthConfig } from './auth-config.js';

/** Why a client isn't heard, to tell it; and whether it isn't to be heard any more at all. */
export interface Denial {
  readonly text: string;
  readonly is_final: boolean;
}

/** An agent that has proved itself, and the key by which it did. */
export interface KnownAgent {
  readonly name: string;
  readonly key_name: string;
}

/** What is known of a client when its connection comes in. */
export interface ConnectionOrigin {
  readonly agent?: KnownAgent;
  readonly is_plain?: boolean;
  /** The client may be an agent that has no key yet, and may say what those say. */
  readonly may_be_peer?: boolean;
}

/** Whether only agents say this. */
function isForAgents(message: Message): boolean {
  return (
    message.type === MessageType.Empty && (message.greeting !== undefined || message.ticket !== undefined)
  );
}

/** What agents say to a port: the above, and that they want the raw log. */
function isForPeers(message: Message): boolean {
  return isForAgents(message) || (message.type === MessageType.ClientApp && message.request.noset);
}

/** What is said to whom plain text isn't taken from. */
export const OVER_TLS = 'from other machines this node is spoken to over TLS';

const HOW_TO_SHOW = '{"type":11,"token":"pxt1…"}; "paxosd key client" makes one';

/** What the holders of roles may do, as they are told. */
const MAY: Readonly<Record<Role, string>> = {
  read: 'read',
  write: 'read and write',
  app: 'read and be the application',
  operate: 'do everything',
};

/** What a client may do on one connection to a node with a key. It begins with nothing, or as an agent. */
export class Access {
  /** The member at the other end, if it has proved to be one. */
  readonly agent: string | undefined;
  readonly #guard: AuthConfig;
  /** Whether the client speaks plain text. */
  readonly is_plain: boolean;
  readonly #agent_key: string | undefined;
  readonly #may_be_peer: boolean;
  #token: Token | undefined;
  /** The token's text, which may stand in every message. */
  #shown: string | undefined;
  /** The keys by which that was checked. */
  #keyring: AuthConfig['keyring'];
  #is_known: boolean;
  #is_peer: boolean;

  constructor(guard: AuthConfig, { agent, is_plain = false, may_be_peer = false }: ConnectionOrigin = {}) {
    this.is_plain = is_plain;
    this.#may_be_peer = may_be_peer;
    this.#is_peer = agent !== undefined;
    this.#guard = guard;
    this.#keyring = guard.keyring;
    this.agent = agent?.name;
    this.#agent_key = agent?.key_name;
    this.#is_known = agent !== undefined;
  }

  /** Whether the client has shown who it is, or has said something for which that isn't needed here. */
  get isKnown(): boolean {
    return this.#is_known;
  }

  /** Whether the client is an agent, or speaks like one and may be one. */
  get isPeer(): boolean {
    return this.#is_peer;
  }

  get role(): Role | undefined {
    return this.agent === undefined ? (this.#token?.role ?? this.#guard.anonymous) : 'operate';
  }

  /** The key with which the client's token was made, or by which the agent has proved itself. */
  get key_name(): string | undefined {
    return this.#token?.key_name ?? this.#agent_key;
  }

  /** Takes the token in a message, if there is one, and says why the message may not be heard; undefined: it may. */
  objectionTo(message: Message): Denial | undefined {
    const shown = 'token' in message ? message.token : undefined;
    if (shown !== undefined && shown !== this.#shown) {
      // What was begun under one name isn't gone on with under another.
      const refusal =
        this.#token === undefined
          ? this.show(shown)
          : 'another token was shown on this connection; connect again to show this one';
      if (refusal !== undefined) return { text: refusal, is_final: false };
    }
    const end = this.whyOver();
    if (end !== undefined) return { text: end, is_final: true };
    const text = this.#whyNot(message);
    if (text !== undefined) return { text, is_final: false };
    this.#is_known ||= isForAgents(message) || roleFor(message) !== undefined;
    return undefined;
  }

  /** The client shows a token. Returns why it doesn't count; then an earlier one still does. */
  show(text: string): string | undefined {
    const { keyring } = this.#guard;
    const read = readToken(keyring, text, timeOf(this.#guard));
    if (!read.ok) return read.text;
    this.#keyring = keyring;
    this.#token = read.token;
    this.#shown = text;
    this.#is_known = true;
    return undefined;
  }

  /** Why the client's token or key doesn't count any more; undefined: it does. */
  whyOver(): string | undefined {
    const { keyring } = this.#guard;
    const token = this.#token;
    const ends = token !== undefined && token.ends_s !== 0;
    if (keyring === this.#keyring && !ends) return undefined;
    const text = this.#whyNoAgent(keyring) ?? (token && objectionTo(token, keyring, timeOf(this.#guard)));
    if (text === undefined) this.#keyring = keyring;
    return text;
  }

  #whyNoAgent({ keys }: AuthConfig['keyring']): string | undefined {
    const name = this.#agent_key;
    if (name === undefined || keys.some((key) => key.name === name)) return undefined;
    return `the key ${name}, by which this agent was known, doesn't count any more`;
  }

  #whyNot(message: Message): string | undefined {
    if (this.#may_be_peer && isForPeers(message)) {
      this.#is_peer = true;
      return undefined;
    }
    if (isForAgents(message))
      return this.agent === undefined ? 'only agents that have proved to be some may say this' : undefined;
    const needed = roleFor(message);
    const why = needed === undefined ? undefined : this.whyNotAs(needed);
    if (why !== undefined || needed !== 'write' || !this.#guard.members_write || holds(this.role, 'operate'))
      return why;
    return 'this log belongs to a program that is kept: only the nodes write to it; use another cluster for other values';
  }

  /** Why the client may not do what needs this role; undefined: it may. */
  whyNotAs(needed: Role): string | undefined {
    const { role } = this;
    if (holds(role, needed)) return undefined;
    if (this.#token !== undefined)
      return `"${this.#token.name}" may ${MAY[this.#token.role]}; this needs role ${needed}`;
    if (role === undefined) return `this node wants a token: ${HOW_TO_SHOW}`;
    return `without a token one may ${MAY[role]}; this needs role ${needed}: ${HOW_TO_SHOW}`;
  }
}
