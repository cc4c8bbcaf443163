import type { Request } from './decree.js';
import type { Event, TimerName } from './event.js';
import type { AgentIndex, ConnectionId, Entry, Position, ReadTicket, Round } from './ids.js';
import type {
  ClientConn,
  ClientRedirect,
  ClientResponse,
  ErrorMessage,
  LogResponse,
  PeerMessage,
} from './message.js';
import type { NoteCode } from './note-codes.js';
import type { Value } from './value.js';
import type { JournalRecord } from './record.js';

/** A message from a node to a client. */
export type ClientReply = ClientConn | ClientRedirect | ClientResponse | ErrorMessage | LogResponse;

/** A read that is submitted to the application without a log entry. */
export interface AppRead {
  readonly ticket: ReadTicket;
  readonly request: Request;
  readonly value: Value;
}

/**
 * An action that the core requests from the driver. The list that `step` returns is executed in order.
 * `persist` acts as a barrier: a `send` is delayed until its `after` position is durable.
 */
export type Effect =
  /** Append to the journal. The driver flushes in groups and reports `durable`. */
  | { readonly type: 'persist'; readonly position: Position; readonly record: JournalRecord }
  /** Send to a peer once every record up to `after` is durable. `alone`: use a separate datagram. */
  | {
      readonly type: 'send';
      readonly to: AgentIndex;
      readonly message: PeerMessage;
      readonly after: Position;
      readonly alone: boolean;
    }
  | { readonly type: 'reply'; readonly connection: ConnectionId; readonly message: ClientReply }
  /** Close a client connection after all its replies are written. */
  | { readonly type: 'close'; readonly connection: ConnectionId }
  /** Start or restart a timer. The driver picks a random duration within the range. */
  | {
      readonly type: 'set-timer';
      readonly timer: TimerName;
      readonly min_ms: number;
      readonly max_ms: number;
    }
  | { readonly type: 'clear-timer'; readonly timer: TimerName }
  /** Read an entry below the commit index from the journal, then dispatch `loaded` with `retry`. */
  | { readonly type: 'load'; readonly entry: Entry; readonly retry: Event }
  /** Stream the raw log of `peer` from `first` on. Replaces any open stream. */
  | { readonly type: 'fetch'; readonly peer: AgentIndex; readonly first: Entry }
  | { readonly type: 'cancel-fetch' }
  /**
   * Open the large-value transport, then dispatch `large-value-transport` when it is ready or has been
   * refused.
   */
  | { readonly type: 'open-transport' }
  /** Log the format that allows keyed requests, or dispatch `keys-refused`. */
  | { readonly type: 'enable-keys' }
  /**
   * Every entry below `committed` is chosen, known locally and applied. Applications and log readers may
   * receive it.
   */
  | { readonly type: 'committed'; readonly committed: Entry }
  /**
   * Submit the reads once the application has received every entry below `index`, then dispatch
   * `read-answered` for each.
   */
  | { readonly type: 'read'; readonly index: Entry; readonly reads: readonly AppRead[] }
  /** This agent's leadership term has started. Clients now depend on its application's responses. */
  | { readonly type: 'term-start'; readonly round: Round }
  /** This agent has stepped down. */
  | { readonly type: 'step-down'; readonly round: Round; readonly reason: string }
  /** The leader that this agent follows has changed; undefined if none is known. */
  | { readonly type: 'follow'; readonly leader: AgentIndex | undefined }
  /** A leader that paused new proposals has responded to all admitted requests. */
  | { readonly type: 'finished' }
  /**
   * A `hand-over` has ended. `leader` is the current leader, possibly still this agent; undefined if none is
   * known.
   */
  | { readonly type: 'handed-over'; readonly leader: AgentIndex | undefined }
  /** The members or their addresses have changed. See `membership` in the state. */
  | { readonly type: 'members' }
  /** This agent was removed, and the cluster no longer needs it. */
  | { readonly type: 'removed' }
  /** Write a log line. Ignored and rejected input is also counted by `code`. */
  | {
      readonly type: 'note';
      readonly level: 'debug' | 'info' | 'warn' | 'error';
      readonly code: NoteCode;
      readonly text: string;
      readonly details?: Readonly<Record<string, string | number | boolean>>;
    };
