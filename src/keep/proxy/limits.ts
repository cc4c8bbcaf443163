/**
 * Bounds the connections and the buffered output of all proxy ports of one node. The program's output stays
 * in memory while it waits for replication or for a slow client. At a limit the proxy stops reading from the
 * program, and discards nothing. `Spill` keeps slow clients from holding the shared limit. A connection beyond
 * `max_connections` is refused.
 */
import type { Spill } from './spill.js';

/**
 * A connection may always buffer this much of the program's output, so stalled clients cannot block the
 * others.
 */
export const MIN_BUFFER_BYTES = 64 * 1024;

/** Above the minimum, output is limited for each connection and for all connections together. */
export const MAX_BUFFER_BYTES = 4 * 1024 * 1024;
export const MAX_TOTAL_BUFFER_BYTES = 32 * 1024 * 1024;

/** The counters of all proxy ports of one node. */
export interface ProxyCounts {
  /** Open client connections. On the primary they include those that other nodes forward. */
  connections: number;
  /** Connections and requests that wait for a primary. */
  waiting: number;
  /** HTTP requests in progress, without WebSockets and event streams. */
  requests_active: number;
  requests_total: number;
  retried_total: number;
  /** HTTP requests that received an error from the proxy, or an incomplete response. */
  failed_total: number;
  /** Connections beyond the limit. */
  refused_total: number;
}

export class ProxyLimits {
  readonly counts: ProxyCounts = {
    connections: 0,
    waiting: 0,
    requests_active: 0,
    requests_total: 0,
    retried_total: 0,
    failed_total: 0,
    refused_total: 0,
  };
  /** Output in memory that waits for replication or for a slow client. */
  buffered_bytes = 0;

  constructor(
    readonly max_connections: number,
    readonly spill: Spill,
    /** Called for each connection that is refused. */
    readonly onRefused: () => void,
  ) {}

  get is_at_connection_limit(): boolean {
    return this.counts.connections >= this.max_connections;
  }

  /** Takes a slot for a connection. Returns the function that frees it, or undefined at the limit. */
  admit(): (() => void) | undefined {
    const { counts } = this;
    if (!this.is_at_connection_limit) {
      counts.connections++;
      return () => counts.connections--;
    }
    counts.refused_total++;
    this.onRefused();
    return undefined;
  }

  /** Whether a connection that has buffered `bytes` is far enough from the limits to use larger reads. */
  hasCapacity(bytes: number): boolean {
    return bytes < MAX_BUFFER_BYTES / 2 && this.buffered_bytes < MAX_TOTAL_BUFFER_BYTES / 4;
  }

  /** Whether the proxy must stop reading from a connection that has buffered `bytes`. */
  isFull(bytes: number, read_ahead_bytes: number): boolean {
    if (bytes < MIN_BUFFER_BYTES) return false;
    const max_bytes = Math.min(MAX_BUFFER_BYTES, read_ahead_bytes);
    return bytes >= max_bytes || this.buffered_bytes >= MAX_TOTAL_BUFFER_BYTES;
  }
}
