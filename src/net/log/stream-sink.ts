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
