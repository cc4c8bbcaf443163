import type { LookupFunction } from 'node:net';

/** A session: the id that a node gave, and the number that the next new request will bear. */
export interface Session {
  readonly id: number;
  readonly no: number;
}

/** How a client is to work; only `servers` is needed. Times in milliseconds. */
export interface ClientOptions {
  /** `HOST:PORT` or `PORT`, as a list or separated by commas. */
  readonly servers: string | readonly string[];
  /** Go on with this session of an earlier client, instead of a new one. */
  readonly session?: Session;
  /** The name of its cluster, as nodes say it in a ClientConn: nodes of another cluster refuse it. Default: that of the first node that it meets. */
  readonly cluster?: string | undefined;
  /** How long a request may take, with all reconnecting and asking again, unless it says otherwise. Default 10,000. */
  readonly timeout_ms?: number;
  /**
   * A server that hasn't answered for so long isn't waited for alone: the next is asked beside it. A connected node that
   * says nothing for so long while requests wait is asked whether it lives, and doubted after as long again. Default 200.
   */
  readonly beside_ms?: number;
  /** How long one node may take to accept a connection and answer the hello, or say that it lives. Default 2,000. */
  readonly greeting_ms?: number;
  /** A node that answers no request for so long while some wait is left for another, alive or not. Default 3,000. */
  readonly silence_ms?: number;
  /** Requests on their way at once; further ones wait here. Nodes refuse more than 128. Default 64. */
  readonly max_in_flight?: number;
  /**
   * The path of a client file, as `paxosd key client` makes it, for a cluster that has a key: nodes are then spoken to over TLS
   * only, and shown its token. Default: what PAXOSD_CLIENT names in the environment; `''`: none.
   */
  readonly credentials?: string;
  /**
   * How servers' names are looked up, as in `net.connect`. By default once at a time each, by this process, which can't
   * end while a name server leaves the system waiting; with `lookupApart` it can.
   */
  readonly lookup?: LookupFunction;
}

/** How a single request differs from the client's others. */
export interface RequestOptions {
  /** How long it may take, with all reconnecting and asking again; `Infinity`: until it is answered. */
  readonly timeout_ms?: number;
  /** Gives it up: it is rejected with the code `cancelled`, unknown if it was sent, definite if not. */
  readonly signal?: AbortSignal;
}

/** How a read differs from others. */
export interface ReadOptions extends RequestOptions {
  /**
   * Any node may answer it: the first of the servers whose application answers reads there, or else the leader. The answer is as
   * new as the leader's.
   */
  readonly anywhere?: boolean;
  /** The answer may leave out what is younger than so many milliseconds; `Infinity`: whatever a node has. Any may answer. */
  readonly age_ms?: number;
}

/** How a read is watched. */
export interface WatchOptions {
  /** How long the first answer may take. */
  readonly timeout_ms?: number;
  /** Ends it, as leaving the loop does. */
  readonly signal?: AbortSignal;
  /** That of an answer which was seen earlier: none comes that rests on less of the log. */
  readonly entry?: number;
}
