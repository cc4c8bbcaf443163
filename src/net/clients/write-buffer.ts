import type { Socket } from 'node:net';
import { linesOf, type Encoded } from '../../wire/bytes/message-writer.js';

/** Size of the shared buffer, which a slow reader may keep alive. */
const BUFFER_BYTES = 64 * 1024;

/**
 * A connection writes once its output exceeds 64 KiB, so long responses arrive here in pairs. They get a shared
 * buffer of this size. Larger output gets its own allocation.
 */
const LARGE_BUFFER_BYTES = 2 * BUFFER_BYTES;

/**
 * Reusable memory for outgoing lines. The kernel nearly always accepts a write immediately, so the next write
 * on any connection can reuse the memory without creating garbage.
 */
export class WriteBuffer {
  #bytes = Buffer.alloc(0);
  /** Bytes before this offset belong to pending writes. */
  #used = 0;

  /** Encodes messages as lines. The result is valid until the next call. */
  lines(pieces: readonly Encoded[]): Buffer {
    return linesOf(pieces, (size) => {
      if (size > LARGE_BUFFER_BYTES) return Buffer.allocUnsafe(size);
      if (this.#used + size > this.#bytes.length) {
        this.#bytes = Buffer.allocUnsafeSlow(size > BUFFER_BYTES ? LARGE_BUFFER_BYTES : BUFFER_BYTES);
        this.#used = 0;
      }
      return this.#bytes.subarray(this.#used, this.#used + size);
    });
  }

  /** Writes the result of `lines`, and protects its memory if the write is still pending. */
  send(socket: Socket, lines: Buffer, onTaken: (error: Error | null | undefined) => void): void {
    socket.write(lines, onTaken);
    if (socket.writableLength > 0 && lines.buffer === this.#bytes.buffer) this.#used += lines.length;
  }
}
