/**
 * Works around the handling of TCP resets in Node.js and the kernel. The proxy must preserve how a connection
 * ended: a reset must not appear as a normal end, which would make a truncated response look complete, and
 * should not discard a response that preceded it.
 */

// oxlint-disable-next-line no-restricted-imports -- it probes a socket
import { readSync } from 'node:fs';
import type { Socket } from 'node:net';
import { errorCode } from '../../common/errors.js';

/**
 * A reset can overtake or discard the last response. It is therefore delayed until this long after the last
 * write, and while the remote side is still sending, up to `MAX_LINGER_MS`.
 */
const LINGER_MS = 250;
export const MAX_LINGER_MS = 2_000;

const EMPTY = Buffer.alloc(0);
const PROBE = Buffer.alloc(1);

type WriteCallback = (error?: Error | null) => void;

/**
 * Node.js destroys a socket when a write fails, although the kernel may still hold a response from the remote
 * side. After this call the failure is only reported, and reading continues.
 */
export function surviveWriteErrors(socket: Socket, onError: (code: string) => void): void {
  const report =
    (callback: WriteCallback): WriteCallback =>
    (error) => {
      if (error) onError(errorCode(error));
      callback();
    };
  const write = socket._write.bind(socket);
  const writev = socket._writev?.bind(socket);
  socket._write = (chunk, encoding, callback) => write(chunk, encoding, report(callback));
  if (writev !== undefined) socket._writev = (chunks, callback) => writev(chunks, report(callback));
}

/**
 * Whether the end of the stream that the socket has just reported was really a reset. When data and a reset
 * arrive together, libuv reports the data and a normal end, and the error stays pending in the kernel.
 */
export function wasReset(socket: Socket): boolean {
  const { fd = -1 } = (socket as { _handle?: { fd?: number } | null })._handle ?? {};
  try {
    return fd >= 0 && readSync(fd, PROBE) > 0;
  } catch {
    return true;
  }
}

/** Resets the connection. It is only closed if all output and a half-close have been sent. */
export function resetNow(socket: Socket): void {
  if ((socket.writableEnded && socket.writableLength === 0) || socket.connecting) socket.destroy();
  else if (!socket.destroyed) socket.resetAndDestroy();
}

/** Resets the connection after its output. The caller must keep reading, and discard the input. */
export function resetAfterOutput(socket: Socket, written_ms: number): void {
  if (socket.destroyed) return;
  const is_flushed = socket.writableLength === 0;
  if (is_flushed && performance.now() - written_ms > LINGER_MS) return resetNow(socket);
  if (is_flushed) return linger(socket);
  if (socket.writableEnded) {
    socket.once('finish', () => linger(socket));
    return;
  }
  const timer = setTimeout(resetNow, MAX_LINGER_MS, socket).unref();
  socket.write(EMPTY, () => {
    clearTimeout(timer);
    linger(socket);
  });
}

function linger(socket: Socket): void {
  const until_ms = performance.now() + MAX_LINGER_MS;
  let read_bytes = socket.bytesRead;
  const timer = setTimeout(() => {
    if (socket.bytesRead === read_bytes || performance.now() >= until_ms) return resetNow(socket);
    read_bytes = socket.bytesRead;
    timer.refresh();
  }, LINGER_MS).unref();
}
