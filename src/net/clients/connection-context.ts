import type { ErrorCode } from '../../core/types/errors.js';
import type { ConnectionId } from '../../core/types/ids.js';
import type {
  AppResponse,
  ClientApp,
  ClientConnectRequest,
  ClientRequest,
  Done,
  Greeting,
  Message,
  MessageType,
} from '../../core/types/message.js';
import type { Slab } from '../../wire/bytes/slab.js';
import type { MessageWriter } from '../../wire/bytes/message-writer.js';
import type { Access } from '../common/access.js';
import type { Log } from '../../common/logging.js';
import type { Together } from '../common/together.js';
import type { ClientConnection } from './client-connection.js';
import type { Intake } from './intake.js';
import type { LargeTexts } from './large-texts.js';
import type { LineRoom } from './line-room.js';
import type { OutputBudget } from './output-budget.js';
import type { StrangerShare } from './stranger-room.js';
import type { Turn } from './turn.js';

/** What a client or an application may say. */
export type ClientMessage = ClientRequest | ClientConnectRequest | ClientApp | AppResponse | Done;

/** Why input was refused or a connection ended: the error that the client got, or `slow-reader`, who gets none. */
export type ClientRefusal = ErrorCode | 'slow-reader';

/** Limits of one connection; `Infinity` for none. */
export interface ConnectionLimits {
  /** Longest line, in bytes without its newline. */
  readonly max_line_bytes: number;
  /** A connection with nothing outstanding on which nothing went either way for this long is closed. */
  readonly idle_ms: number;
  /** Output that waits for a slow reader; past it the connection is cut. */
  readonly max_buffered_bytes: number;
}

/** Who is told what happens on a connection. Nothing is called after `onClosed`. */
export interface ConnectionHandlers {
  onMessage(connection: ClientConnection, message: ClientMessage): void;
  /** An agent says who it is, and wants to know who is here. */
  onGreeting?(connection: ClientConnection, greeting: Greeting): void;
  /** An agent shows a ticket, for large messages. */
  onTicket?(connection: ClientConnection, ticket: string): void;
  /** The other side has closed its sending direction, and all that it sent was handled; it may still read. */
  onEnded(connection: ClientConnection): void;
  /** The connection is gone; called once for each that was admitted. */
  onClosed(connection: ClientConnection): void;
  /** Input was refused, or the connection cut; for counting. `why` is what the other side was told. */
  onRefused(code: ClientRefusal, connection?: ClientConnection, why?: string): void;
  /** An object without a type came. It says nothing, and is no mistake by itself. */
  onEmpty?(connection: ClientConnection): void;
  /** Whether answers are outstanding or a stream is running, so that silence is no reason to close. */
  isBusy?(connection: ClientConnection): boolean;
  /** Absent: everything is handled by itself. */
  readonly together?: Together;
  /** Handles what was taken in and is still to be handled together, so that a refusal doesn't overtake its answers. */
  readonly settle?: () => void;
}

/** What a connection needs to know beside its socket. */
export interface ConnectionContext {
  readonly id: ConnectionId;
  /** Writes what is sent, with the sender that stands in it. */
  readonly writer: MessageWriter;
  readonly limits: ConnectionLimits;
  readonly allowed: ReadonlySet<MessageType>;
  readonly handlers: ConnectionHandlers;
  readonly budget: OutputBudget;
  readonly intake: Intake<ClientConnection>;
  readonly large_texts: LargeTexts<ClientConnection>;
  /** Where the values of requests go that stay in memory. */
  readonly kept: Slab;
  /** Where lines are written that are to leave. */
  readonly room: LineRoom;
  readonly log: Log;
  readonly turn: Turn;
  readonly now_ms: () => number;
  /**
   * Asked once, with the first complete line (undefined: it was refused), whether the connection may stay; it gets
   * `too-many-connections` otherwise. Absent: it may.
   */
  readonly admit?: (message: Message | undefined) => boolean;
  /** What the other side may do; absent where the node has no key. */
  readonly access?: Access;
  /** How much is listened to until it is known who that is; absent: it is, or nobody has to say so. */
  readonly stranger?: StrangerShare;
  /** Asked once when the client is known: whether there is a place for it. If not, the client has been told. */
  readonly welcome?: (connection: ClientConnection) => boolean;
}
