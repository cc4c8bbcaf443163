import type { After } from '../../common/platform.js';
import type { Address } from '../../core/types/address.js';
import type { DatagramSocket } from './send-queue.js';

/** A TCP connection that this node has opened to a peer. */
export interface OutgoingConnection {
  write(text: string): void;
  destroy(): void;
}

export interface ConnectionEvents {
  /** The connection is established, including any TLS handshake. */
  readonly onConnected: () => void;
  readonly onData: (chunk: Buffer) => void;
  /** The connection has failed or was closed, by either side. */
  readonly onClosed: () => void;
}

/** The sockets and timers that `AgentTransport` uses. */
export interface TransportPlatform {
  readonly datagrams: DatagramSocket;
  sendBufferBytes(): number;
  connect(peer: Address, events: ConnectionEvents): OutgoingConnection;
  readonly after: After;
  /** Calls `run` once the input of this tick has been handled. Returns a function that cancels the call. */
  atTickEnd(run: () => void): () => void;
}
