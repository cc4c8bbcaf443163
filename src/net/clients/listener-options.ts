import type { Socket } from 'node:net';
import type { Address } from '../../core/types/address.js';
import { MessageType } from '../../core/types/message.js';
import type { MessageWriter } from '../../wire/bytes/message-writer.js';
import type { AuthConfig } from '../common/auth-config.js';
import type { AcceptTunnel } from '../common/tunnel.js';
import type { Log } from '../../common/logging.js';
import type { ClientConnection, ConnectionHandlers, ConnectionLimits } from './client-connection.js';

/** Limits of a listener (spec.md, "Limits"). */
export interface ListenerLimits extends ConnectionLimits {
  /** Maximum concurrent connections, including the slots reserved for peers. */
  readonly max_connections: number;
  /**
   * Limit for connections without a slot. With a key, these are unauthenticated ones, and the default is
   * `max_connections`. Without a key, they are rejected ones and candidates for a reserved slot.
   */
  readonly max_strangers?: number;
  /** Maximum output buffered for slow readers across all connections. */
  readonly max_total_buffered_bytes: number;
}

export const DEFAULT_LISTENER_LIMITS: ListenerLimits = {
  /**
   * Twice the capacity for a thousand clients. Node.js raises its file descriptor limit to the hard limit; if
   * that is lower, excess connections are dropped and the node keeps running.
   */
  max_connections: 2048,
  /** Fits the largest value with worst-case escaping and reasonable whitespace. */
  max_line_bytes: 1280 * 1024,
  /** Long enough for interactive use, and short enough to reclaim the slots of abandoned connections. */
  idle_ms: 300_000,
  /** Fits maximum-size responses to all 128 requests that one client may have in flight. */
  max_buffered_bytes: 136 * 1024 * 1024,
  /** Affordable on a small machine. */
  max_total_buffered_bytes: 256 * 1024 * 1024,
};

/** Message types accepted from clients. */
export const CLIENT_TYPES: ReadonlySet<MessageType> = new Set([
  MessageType.ClientRequest,
  MessageType.ClientConnectRequest,
  MessageType.ClientApp,
  MessageType.AppResponse,
  MessageType.Done,
]);

/** Message types accepted on the application's dedicated listener. */
export const APP_TYPES: ReadonlySet<MessageType> = new Set([
  MessageType.ClientConnectRequest,
  MessageType.ClientApp,
  MessageType.AppResponse,
]);

export interface ListenerOptions extends Omit<ConnectionHandlers, 'onTicket' | 'onTunnel'> {
  /** Listen address; port '0' selects a free port. */
  readonly address: Address;
  /** The sender in outgoing messages. Defaults to `address`. */
  readonly self?: Address;
  /** Creates the encoder for messages with this sender. */
  readonly newWriter?: (self: Address) => MessageWriter;
  readonly limits?: Partial<ListenerLimits>;
  /** Accepted message types. Defaults to `CLIENT_TYPES`. */
  readonly allowed?: ReadonlySet<MessageType>;
  /**
   * Slots within `max_connections` reserved for peers that are catching up, and the peers' addresses. When
   * only these slots remain, a connection gets one if it comes from a peer address and its first line, within
   * `HELLO_TIMEOUT_MS`, is a ticket or a ClientApp with `request.noset`. Clients and applications need
   * neither. On loopback all addresses are equal, so only the first line decides.
   */
  readonly reserved?: { readonly slots: number; readonly addresses: readonly string[] };
  /** Inputs for admission control. Without them, only the per-tick budget applies. */
  readonly admission?: {
    /** Number of admitted requests without a response. */
    readonly openRequests: () => number;
    /** Whether the disk is too far behind to admit more. */
    readonly isHeldUp?: () => boolean;
    /** Whether a connection has as many pending requests as it may. */
    readonly isAtLimit?: (connection: ClientConnection) => boolean;
    /** Whether a connection bypasses backpressure because other requests depend on its input. */
    readonly isExempt: (connection: ClientConnection) => boolean;
  };
  /** Enables authentication. Without it, every client is served in plaintext. */
  readonly guard?: AuthConfig;
  /** Validates a ticket. On true the connection becomes a peer connection; on false it is closed. */
  readonly redeem?: (connection: ClientConnection, ticket: string, received?: number) => boolean;
  readonly acceptTunnel?: AcceptTunnel;
  readonly log: Log;
  /** Monotonic clock, replaceable in tests. */
  readonly now_ms?: () => number;
}

/** Summarizes how clients authenticate, so that an operator can retire an old key or plaintext access. */
export interface ConnectionCounts {
  /** Number of unauthenticated connections. */
  readonly unauthenticated: number;
  /** Number of connections per key name. */
  readonly keys: Readonly<Record<string, number>>;
  /**
   * Hosts with plaintext connections, and hosts with connections without a token. Both lists are truncated.
   */
  readonly plain: readonly string[];
  readonly anonymous: readonly string[];
}

/** A TCP listener for clients, applications and catching-up agents. */
export interface ClientListener {
  /** The bound address, including the actual port if '0' was requested. */
  readonly address: Address;
  /** Number of open, admitted connections. */
  readonly connections: number;
  /** Whether new clients are rejected because no slot is free. */
  readonly is_full: boolean;
  /** Undefined if the node has no key. */
  readonly connection_counts?: ConnectionCounts | undefined;
  /** Binds the port. Call once; rejects with a `ListenError` on failure. */
  listen(): Promise<void>;
  /** Opens a connection from within this process. With a key, it needs a token but no TLS. */
  connectLocally(): Socket;
  /**
   * Returns the longest time that a client's message has taken to arrive, or a response to leave, since the
   * last call. Log streams and the messages of peers do not count.
   */
  takeLongestTransfer_ms(): number;
  /** Resumes paused clients if possible. Call when requests complete or the disk catches up. */
  wake(): void;
  /** Closes connections whose credentials are no longer valid. Call after the keys change. */
  recheck(): void;
  /** Updates the peer addresses and the number of slots reserved for them. */
  reserve(addresses: readonly string[], slots: number): void;
  /** Stops accepting, flushes and closes every connection, and resolves when all are closed. */
  close(grace_ms?: number): Promise<void>;
}
