import type { Address } from '../../core/types/address.js';
import { MessageType } from '../../core/types/message.js';
import type { MessageWriter } from '../../wire/bytes/message-writer.js';
import type { AuthConfig } from '../common/auth-config.js';
import type { Log } from '../../common/logging.js';
import type { ClientConnection, ConnectionHandlers, ConnectionLimits } from './client-connection.js';

/** Limits of a listener (spec.md, "Limits"). */
export interface ListenerLimits extends ConnectionLimits {
  /** Connections at a time, the places reserved for peers among them. */
  readonly max_connections: number;
  /**
   * Beside them: where the node has a key, those that have not shown yet who they are, as many if absent; and elsewhere those
   * that are turned away, or may be.
   */
  readonly max_strangers?: number;
  /** Output that waits for slow readers on all connections together. */
  readonly max_total_buffered_bytes: number;
}

export const DEFAULT_LISTENER_LIMITS: ListenerLimits = {
  /**
   * Room for a thousand clients and as many again. Node raises its own limit of descriptors to what the system lets it
   * have; where that is less, connections beyond it are dropped and the node goes on.
   */
  max_connections: 2048,
  /** The largest value fits under the worst escaping, and as much white space as people put between fields. */
  max_line_bytes: 1280 * 1024,
  /** Long enough for a person at a terminal; short enough that forgotten connections don't use up the places. */
  idle_ms: 300_000,
  /** The answers to all requests that one client may have in flight (128), each of the largest size, fit. */
  max_buffered_bytes: 136 * 1024 * 1024,
  /** What a small machine can spare for readers that lag. */
  max_total_buffered_bytes: 256 * 1024 * 1024,
};

/** What clients may say; the rest is refused by name. */
export const CLIENT_TYPES: ReadonlySet<MessageType> = new Set([
  MessageType.ClientRequest,
  MessageType.ClientConnectRequest,
  MessageType.ClientApp,
  MessageType.AppResponse,
  MessageType.Done,
]);

/** What an application may say on the listener made for it. */
export const APP_TYPES: ReadonlySet<MessageType> = new Set([
  MessageType.ClientConnectRequest,
  MessageType.ClientApp,
  MessageType.AppResponse,
]);

export interface ListenerOptions extends Omit<ConnectionHandlers, 'onTicket'> {
  /** Where to listen; port '0' takes a free one. */
  readonly address: Address;
  /** Stands as sender in what is sent; `address` if absent. */
  readonly self?: Address;
  /** What writes to clients, in the name of this address. */
  readonly newWriter?: (self: Address) => MessageWriter;
  readonly limits?: Partial<ListenerLimits>;
  /** Types that are handed on; `CLIENT_TYPES` if absent. */
  readonly allowed?: ReadonlySet<MessageType>;
  /**
   * Places among `max_connections` kept for catching-up peers, and the addresses that peers come from. When only such
   * places are left, a connection gets one if it comes from a peer's address and its first line, within
   * HELLO_TIMEOUT_MS, is ClientApp with `request.noset` or shows a ticket: what a peer says, and no client or application
   * needs to.
   * On loopback, where all come from one address, the line alone decides.
   */
  readonly reserved?: { readonly places: number; readonly addresses: readonly string[] };
  /** What decides how much is taken in; absent: all that comes, a bounded share per turn. */
  readonly intake?: {
    /** Requests taken in and not answered. */
    readonly openRequests: () => number;
    /** Whether the disk is too far behind to take in more. */
    readonly isHeldUp?: () => boolean;
    /** Whether a connection is taken in all the same: what it says lets others go on. */
    readonly isExempt: (connection: ClientConnection) => boolean;
  };
  /** Absent: whoever connects is served, in plain text. Otherwise whom the cluster's key lets in. */
  readonly guard?: AuthConfig;
  /** Whether a ticket that was shown is one that was given; the connection is a peer's then, and closed otherwise. */
  readonly redeem?: (connection: ClientConnection, ticket: string) => boolean;
  readonly log: Log;
  /** Milliseconds of a clock that never goes back; for tests. */
  readonly now_ms?: () => number;
}

/** Who is connected to a node with a key: whether an old key can go, and plain text. */
export interface ConnectionCounts {
  /** Those who have not shown yet who they are. */
  readonly strangers: number;
  /** How many are known by each key, by its name. */
  readonly keys: Readonly<Record<string, number>>;
  /** Some hosts, at most, from which plain text comes; and from which no token does. */
  readonly plain: readonly string[];
  readonly anonymous: readonly string[];
}

/** A TCP listener for clients, applications and catching-up agents. */
export interface ClientListener {
  /** Where it listens, with the port that the system chose if '0' was asked for. */
  readonly address: Address;
  /** Connections that were admitted and are not closed yet. */
  readonly connections: number;
  /** Whether clients are turned away, as all places are taken. */
  readonly isFull: boolean;
  /** Undefined where the node has no key. */
  readonly speakers?: ConnectionCounts | undefined;
  /** Takes the port, once. Rejects with a `ListenError` that says what to do if it can't be had. */
  listen(): Promise<void>;
  /** To be called when requests were answered, or the disk has caught up: clients that were left waiting may go on. */
  wake(): void;
  /** The guard's keys have changed: ends the connections of clients that may not speak any more. */
  recheck(): void;
  /** From now on peers come from these addresses, and so many places are kept for them. */
  reserve(addresses: readonly string[], places: number): void;
  /** Stops accepting, sends what waits, closes every connection; resolves when all are gone. */
  close(grace_ms?: number): Promise<void>;
}
