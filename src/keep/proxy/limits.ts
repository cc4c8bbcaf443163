/**
 * A connection may always buffer this much of the program's output, so stalled clients cannot block the
 * others.
 */
export const MIN_BUFFER_BYTES = 64 * 1024;

/** Above the minimum, output is limited for each connection and for all connections together. */
export const MAX_BUFFER_BYTES = 4 * 1024 * 1024;
export const MAX_TOTAL_BUFFER_BYTES = 32 * 1024 * 1024;

/** The connections and the buffered output of all proxy ports of one node. */
export class ProxyLimits {
  connections = 0;
  /** Output that waits for replication or for a slow client. */
  buffered_bytes = 0;

  constructor(
    readonly max_connections: number,
    /** Called for each connection that is refused. */
    readonly onRefused: () => void,
  ) {}

  /** Whether the proxy must stop reading from a connection that has buffered `bytes`. */
  isFull(bytes: number): boolean {
    if (bytes < MIN_BUFFER_BYTES) return false;
    return bytes >= MAX_BUFFER_BYTES || this.buffered_bytes >= MAX_TOTAL_BUFFER_BYTES;
  }
}
