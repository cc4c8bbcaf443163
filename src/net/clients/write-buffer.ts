import type { Socket } from 'node:net';
import { linesOf, type Encoded } from '../../wire/bytes/message-writer.js';

/** A slow reader keeps so much in memory, at most, for all that waits for it. A longer text gets memory of its own. */
const ROOM_BYTES = 64 * 1024;

/**
 * Memory for lines on their way out. Nearly always the system takes them at once: then the next ones, of whichever
 * connection, are written over them, and nothing is left to be collected.
 */
export class WriteBuffer {
  #bytes = Buffer.alloc(0);
  /** What stands before this is still to be taken. */
  #used = 0;

  /** The lines of messages, up to the next call. */
  lines(pieces: readonly Encoded[]): Buffer {
    return linesOf(pieces, (size) => {
      if (size > ROOM_BYTES) return Buffer.allocUnsafe(size);
      if (this.#used + size > this.#bytes.length) {
        this.#bytes = Buffer.allocUnsafeSlow(ROOM_BYTES);
        this.#used = 0;
      }
      return this.#bytes.subarray(this.#used, this.#used + size);
    });
  }

  /** Sends what `lines` has given. */
  send(socket: Socket, lines: Buffer, onTaken: (error: Error | null | undefined) => void): void {
    socket.write(lines, onTaken);
    if (socket.writableLength > 0 && lines.buffer === this.#bytes.buffer) this.#used += lines.length;
  }
}
