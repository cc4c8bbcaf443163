import type { ClientReply } from '../core/types/effect.js';
import type { AgentIndex, ConnectionId, Entry } from '../core/types/ids.js';
import type { Decree } from '../core/types/decree.js';
import type { Snapshot } from '../core/types/snapshot.js';
import type { PeerMessage } from '../core/types/message.js';
import type { Clock } from './clock.js';

/** Calls a function after so many milliseconds. Returns a function that cancels the call. */
export type After = (ms: number, done: () => void) => () => void;

/** The result of a TCP connection to an agent's port: a process listens, none does, or nothing is known. */
export type PortStatus = 'listens' | 'refused' | 'unknown';

/** A part of a snapshot, which the peer sends where its log doesn't reach back any more. */
export interface SnapshotPart {
  readonly snapshot: string;
  /** All entries below it led to this. */
  readonly entry: Entry;
  readonly file: 'node' | 'app';
  readonly offset: number;
  /** None: the file ends there. */
  readonly bytes: Buffer;
}

/** Takes snapshots: the log follows from their entry on. */
export interface SnapshotSink {
  /** The snapshot that a stream before this one began to bring, and how much of its last file is there. */
  readonly begun?: { readonly snapshot: string; readonly offset: number } | undefined;
  /** Whether nothing else is wanted: a snapshot of `first` at least. */
  readonly only?: boolean;
  /** Called for each part, in order. The taker pauses the stream until it has written the part. */
  onPart(part: SnapshotPart): void;
}

/** Receives snapshots of other nodes. */
export interface SnapshotReceiver {
  /** What a peer is to send if its log doesn't go back to `first`; undefined: only its log. */
  ask(peer: AgentIndex, first: Entry): Omit<SnapshotSink, 'onPart'> | undefined;
  /** Resolves when the part is written: to the snapshot, if that is whole and durable now. */
  take(part: SnapshotPart): Promise<Snapshot | undefined>;
}

/** Takes the log of a peer. */
export interface LogSink {
  /** The first entry wanted. */
  readonly first: Entry;
  /** Called for each chosen entry, in order and without gaps from `first`. */
  onEntry(entry: Entry, decree: Decree): void;
  /** The stream is over, for this reason; called once, unless it was cancelled. */
  onEnded(reason: string): void;
  /** Absent: what isn't in the log any more can't be taken. */
  readonly snapshots?: SnapshotSink;
}

/** A stream of the log that is under way. */
export interface LogFetch {
  /** Ends the stream; nothing is called back after this. */
  cancel(): void;
  /** No entries until `resume`; the peer is slowed down. */
  pause(): void;
  resume(): void;
}

/** The connection of a client. */
export interface ClientPort {
  readonly id: ConnectionId;
  send(message: ClientReply): void;
  /** Tells the client that no answer will come. */
  refuse(code: 'stopping', text: string): void;
  close(): void;
}

/**
 * All that the driver uses of time, chance and the network. A node gives it the platform's (`src/server/node-ports.ts`), and a
 * simulation its own.
 */
export interface Ports {
  readonly clock: Clock;
  readonly after: After;
  /** Runs `next` when what runs now has ended, before anything else arrives. */
  soon(next: () => void): void;
  /** Draws a number from 0 up to 1. */
  random(): number;
  /** Hands a message over; it may wait for others to the same agent until `flush`. */
  send(to: AgentIndex, message: PeerMessage, alone: boolean): void;
  flush(): void;
  /** Calls back when all that had arrived has been handled. */
  drain(done: () => void): void;
  /** Finds out whether a process listens at an agent's port. Returns a function that ends the question. */
  askPort(agent: AgentIndex, onAnswer: (answer: PortStatus) => void): () => void;
  /** Streams the log of a peer, and goes on with what is chosen later. */
  fetchLog(peer: AgentIndex, sink: LogSink): LogFetch;
}
