import type { LookupFunction, Socket } from 'node:net';
import type { ServerAddress } from './messages.js';

/** A session: the id assigned by a node and the number of the next request. */
export interface Session {
  readonly id: number;
  readonly no: number;
}

/** Client options. Only `servers` is required. Times are in milliseconds. */
export interface ClientOptions {
  /** `HOST:PORT` or `PORT` items, as a list or comma-separated. */
  readonly servers: string | readonly string[];
  /** Resumes the session of an earlier client instead of opening a new one. */
  readonly session?: Session;
  /**
   * The cluster name, as sent in a ClientConn. Nodes of other clusters refuse the client. Default: the name
   * from the first node that it connects to.
   */
  readonly cluster?: string | undefined;
  /** The default request timeout, including all reconnections and retries. Default 10,000. */
  readonly timeout_ms?: number;
  /**
   * The hedge delay. If a server does not respond within it, the next server is tried concurrently. A
   * connected node that sends nothing for this long while requests are pending is pinged, and suspected after
   * the same time again. Default 200.
   */
  readonly beside_ms?: number;
  /**
   * The handshake timeout: the time for one node to accept a connection and respond to the handshake or a
   * ping. Default 2,000.
   */
  readonly greeting_ms?: number;
  /**
   * The client leaves a node that responds to no pending request for this long, even if it responds to pings.
   * Default 3,000.
   */
  readonly silence_ms?: number;
  /** Maximum requests in flight. Further requests are queued. A node accepts 128 at a time. Default 64. */
  readonly max_in_flight?: number;
  /**
   * The path of a client file from `paxosd key client`, for a cluster with a key. The client then uses only
   * TLS and presents the file's token. Default: the environment variable PAXOSD_CLIENT. `''` means no
   * credentials.
   */
  readonly credentials?: string;
  /**
   * Resolves host names, as in `net.connect`. The default resolves them in this process, which cannot exit
   * while a lookup is pending. `lookupInSubprocess` avoids that.
   */
  readonly lookup?: LookupFunction;
  /**
   * For a client inside a node: returns a connection to that node that needs no network, or undefined for any other.
   *
   * @internal
   */
  readonly connectLocally?: (server: ServerAddress) => Socket | undefined;
}

/** Options of a single request. */
export interface RequestOptions {
  /** The timeout, including all reconnections and retries. `Infinity` disables it. */
  readonly timeout_ms?: number;
  /**
   * Cancels the request with the code `cancelled`. The outcome is unknown if it was sent, and definite
   * otherwise.
   */
  readonly signal?: AbortSignal;
}

/** Options of a single read. */
export interface ReadOptions extends RequestOptions {
  /**
   * Allows a follower read: the first server whose application handles reads responds, or else the leader.
   * The read is still linearizable.
   */
  readonly anywhere?: boolean;
  /** Allows a follower read that is stale by at most this many milliseconds. `Infinity` accepts any state. */
  readonly age_ms?: number;
}

/** Options of a watch. */
export interface WatchOptions {
  /** The timeout for the first response. */
  readonly timeout_ms?: number;
  /** Ends the watch, like leaving the loop. */
  readonly signal?: AbortSignal;
  /** The entry of an earlier response. No response reflects an older state. */
  readonly entry?: number;
}
