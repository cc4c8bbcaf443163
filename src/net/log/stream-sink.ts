import type { Request } from '../../core/types/decree.js';
import type { ErrorCode } from '../../core/types/errors.js';
import type { ConnectionId } from '../../core/types/ids.js';
import type { Message } from '../../core/types/message.js';

/** The destination of a stream: a real or simulated connection. */
export interface StreamSink {
  send(message: Message): void;
  /** Sends encoded, newline-terminated lines, or the raw bytes that the last message has announced. */
  sendBytes(lines: Buffer): void;
  /** Whether the output buffer has capacity. The stream pauses while this is false. */
  readonly writable: boolean;
  /** Writes queued output without waiting for the end of the tick. */
  flush(): void;
  /** Calls back once when the buffer has drained, unless the reader disconnects first. */
  onDrain(listener: () => void): void;
}

/** A connection that can receive a log stream. `ClientConnection` implements it. */
export interface ReaderConnection extends StreamSink {
  readonly id: ConnectionId;
  readonly remote: string;
  /** Sends an Error. The connection stays open. */
  refuse(code: ErrorCode, text: string, request: Request): void;
  /** Flushes queued output and closes. */
  close(): void;
}
