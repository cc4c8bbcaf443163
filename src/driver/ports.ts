import type { ClientReply } from '../core/types/effect.js';
import type { AgentIndex, ConnectionId, Entry } from '../core/types/ids.js';
import type { Decree } from '../core/types/decree.js';
import type { JournalRecord } from '../core/types/record.js';
import type { Value } from '../core/types/value.js';
import type { Snapshot } from '../core/types/snapshot.js';
import type { PeerMessage } from '../core/types/message.js';
import type { After } from '../common/platform.js';
import type { Clock } from './clock.js';

/** The result of a TCP connection attempt to an agent's port. */
export type PortStatus = 'listens' | 'refused' | 'unknown';

/** A part of a snapshot, which a peer sends if it has compacted the requested entries. */
export interface SnapshotPart {
  readonly snapshot: string;
  /** The snapshot covers the entries below this. */
  readonly entry: Entry;
  readonly file: 'node' | 'app' | 'objects';
  readonly offset: number;
  /** Empty at the end of the file. */
  readonly bytes: Buffer;
}

/** Receives a snapshot. The log follows from the snapshot's entry on. */
export interface SnapshotSink {
  /** The snapshot that an earlier stream delivered partially, and the received length of its last file. */
  readonly partial?: { readonly snapshot: string; readonly offset: number } | undefined;
  /** Request only a snapshot, at `first` or later, and no log. */
  readonly only?: boolean;
  /** Request only these objects, from the offset in `partial`. Gaps between their parts are zeros. */
  readonly objects?: readonly string[];
  /** Called for each part, in order. The sink pauses the stream until it has written the part. */
  onPart(part: SnapshotPart): void;
}

/** Stores snapshots received from peers. */
export interface SnapshotReceiver {
  /** The snapshot options for a stream from `first` on; undefined to request only the log. */
  request(peer: AgentIndex, first: Entry): Omit<SnapshotSink, 'onPart'> | undefined;
  /** Resolves when the part is written; with the snapshot, if that is now complete and durable. */
  take(part: SnapshotPart): Promise<Snapshot | undefined>;
}

/** The node's attachments: see `AttachmentStore` in src/snapshots. */
export interface Attachments {
  nameIn(value: Value): string | undefined;
  /** Whether the attachment is verified and durable. */
  has(name: string): boolean;
  obtain(name: string, from?: AgentIndex): Promise<void>;
  recorded(record: JournalRecord): void;
  verify(): Promise<void>;
}

/** Why a node that is behind needs an attachment: to vote above its commit index, or for a fetched entry. */
export type LaggingDownload = 'vote' | 'catch-up';

/** Receives the log of a peer. */
export interface LogSink {
  /** The first entry wanted. */
  readonly first: Entry;
  /** Called for each chosen entry, in order and without gaps from `first`. */
  onEntry(entry: Entry, decree: Decree): void;
  /** Called once when the stream ends, unless it was cancelled. */
  onEnded(reason: string): void;
  /** If absent, compacted entries cannot be received. */
  readonly snapshots?: SnapshotSink;
}

/** An open catch-up stream. */
export interface LogFetch {
  /** Ends the stream. No callback runs afterwards. */
  cancel(): void;
  /** Stops delivering entries until `resume`, which applies backpressure to the peer. */
  pause(): void;
  resume(): void;
}

/** Delays replies to clients. It must preserve their order on each connection. */
export interface ReplyGate {
  /** Sends `reply` now or later. Without a reply, closes the connection. */
  pass(port: ClientPort, reply: ClientReply | undefined): void;
  /**
   * Calls `release` in order, when a response based on the committed entries may be sent or has timed out.
   */
  defer(length: number, release: (may_send: boolean) => void): void;
}

/** The connection of a client. */
export interface ClientPort {
  readonly id: ConnectionId;
  send(message: ClientReply): void;
  /** Sends an error in place of the pending responses. */
  refuse(code: 'stopping', text: string): void;
  close(): void;
}

/** The TCP connections that carry large messages: see `AgentTransport` in src/net. */
export interface PeerConnections {
  isSending(to: AgentIndex, round: number, entry: number): boolean;
  isReceiving(from: AgentIndex, entry: number): boolean;
  isClogged(to: AgentIndex, committed: number): boolean;
  reconnect(to: AgentIndex): void;
}

/**
 * The driver's access to time, randomness and the network. A node provides the real ones
 * (`src/server/node-ports.ts`), and the simulator provides its own.
 */
export interface Ports {
  readonly clock: Clock;
  readonly after: After;
  /** Like `after`, but may expire earlier, together with other periodic work. Defaults to `after`. */
  readonly atNextTick?: After;
  /** Runs `next` after the current callback and before any further input. */
  soon(next: () => void): void;
  /** A random number in [0, 1). */
  random(): number;
  /** Queues a message. It may be held until `flush`, to share a datagram with others to the same agent. */
  send(to: AgentIndex, message: PeerMessage, alone: boolean): void;
  flush(): void;
  /** Absent if the transport has no connections. */
  readonly connections?: PeerConnections | undefined;
  /** Calls `done` once all input received so far has been handled. */
  drain(done: () => void): void;
  /** Checks whether a process listens on an agent's port. Returns a function that cancels the check. */
  queryPort(agent: AgentIndex, onAnswer: (answer: PortStatus) => void): () => void;
  /** The time in which the fastest quorum completes a flush; 0 or absent if the disks are fast. */
  readonly quorumFlush_ms?: () => number;
  /** Streams the log of a peer, including entries that are chosen later. */
  fetchLog(peer: AgentIndex, sink: LogSink): LogFetch;
}
