/**
 * A `Channel` over a TCP socket, and the place where the program's output enters the output gate. The
 * channel's input is whatever it reads from the socket, so on a connection to the program it is the program's
 * output.
 *
 * A client must not learn of a write before it is replicated, and even a closed connection can signal
 * success. With a gate, data, the end of the stream and resets therefore all go through `#pass`, in order
 * (R4). The socket is private, so there is no other way to read from the program. Everything sent to the
 * program is first reported to `Gate.onInput`, because the primary must confirm its epoch after a request
 * before it releases the response.
 */
import { connect, type OnReadOpts, type Socket } from 'node:net';
import type { Address } from '../../core/types/address.js';
import { BLOCK_BYTES, copyChunk, freeAfterWrite, MAX_BLOCK_BYTES } from './buffer-pool.js';
import { Channel, type ChannelInput } from './channel.js';
import { SOCKET_OPTIONS } from './dial.js';
import type { ProxyLimits } from './limits.js';
import { ResponseTimer, type OnResponse } from './response-timer.js';
import { resetAfterOutput, resetNow, surviveWriteErrors, wasReset } from './sockets.js';

/** The memory that one buffered read uses in addition to its bytes. */
const READ_OVERHEAD_BYTES = 256;

/** All outgoing connections read into this buffer. Each read is copied from it into pooled memory. */
const READ_BUFFER = Buffer.allocUnsafeSlow(MAX_BLOCK_BYTES);
const SHORT_READ_BUFFER = READ_BUFFER.subarray(0, BLOCK_BYTES);

/**
 * Socket buffers hold about 10 MB, which a program writes to disk faster than it can be paused. All responses
 * would wait for that backlog, so a paced connection sends at least this much and then waits for the gate.
 */
export const PACED_BYTES = 512 * 1024;

/** The output gate, and the limits on the output that waits in it. */
export interface Gate {
  readonly limits: ProxyLimits;
  /** Called for everything that the program receives: a connection, bytes, the end or a reset. */
  readonly onInput: (has_bytes: boolean) => void;
  /** Called for each read, and with 0 bytes for the end or a reset. `send` passes it on. */
  readonly onOutput: (bytes: number, send: () => void) => void;
  /** How much a client may send to the program per replication cycle; undefined if that is not limited. */
  readonly pacedBytes?: () => number | undefined;
  /** Called with the times of each response, when the gate releases it. */
  readonly onResponse?: OnResponse;
}

export class SocketChannel extends Channel {
  readonly #socket: Socket;
  readonly #gate: Gate | undefined;
  readonly #timer: ResponseTimer | undefined;
  /** Input that waits in memory, in the gate or for the listener. */
  #buffered_bytes = 0;
  #written_ms = -Infinity;
  /** The bytes sent since the last wait for the gate, and whether such a wait is in progress. */
  #paced_bytes = 0;
  #is_pacing = false;
  #write_error: string | undefined;
  #input: 'open' | 'end' | 'reset' = 'open';

  private constructor(open: (onread: OnReadOpts) => Socket, gate?: Gate) {
    super(gate?.limits.spill);
    let is_bulk = false;
    const socket = open({
      buffer: () => (is_bulk ? READ_BUFFER : SHORT_READ_BUFFER),
      callback: (bytes) => {
        this.#onData(copyChunk(READ_BUFFER, bytes));
        is_bulk = bytes >= BLOCK_BYTES && gate?.limits.hasCapacity(this.#buffered_bytes) === true;
        return true;
      },
    });
    this.#socket = socket;
    this.#gate = gate;
    this.#timer = gate?.onResponse && new ResponseTimer(gate.onResponse);
    gate?.onInput(false);
    surviveWriteErrors(socket, (code) => {
      // A socket that is paused behind unread input would never report the reset.
      if (this.is_client && this.#write_error === undefined) this.expireInput();
      this.#write_error ??= code;
      if (this.#input === 'end') this.#onReset();
    });
    socket.on('error', () => this.#onReset());
    socket.on('end', () => this.#onEnd());
    socket.on('drain', () => {
      if (!this.#is_pacing) this.drained();
    });
    this.onClosed(() => this.#account(-this.#buffered_bytes));
  }

  static accept(socket: Socket): SocketChannel {
    const channel = new SocketChannel(() => socket);
    channel.is_client = true;
    socket.on('data', (chunk: Buffer) => channel.#onData(chunk)).resume();
    return channel;
  }

  /** `connected` resolves to false if the connection is refused, times out or is aborted. */
  static connect(
    { address, port }: Address,
    timeout_ms: number,
    gate?: Gate,
  ): { readonly channel: SocketChannel; readonly connected: Promise<boolean> } {
    // Only connections to the program have a gate. It runs on this machine, so keep-alive probes would detect
    // nothing.
    const keepAlive = gate === undefined;
    const channel = new SocketChannel(
      (onread) => connect({ host: address, port: Number(port), ...SOCKET_OPTIONS, keepAlive, onread }),
      gate,
    );
    const socket = channel.#socket;
    const connected = new Promise<boolean>((resolve) => {
      const timer = setTimeout(() => socket.destroy(), timeout_ms);
      const settle = (): void => {
        clearTimeout(timer);
        resolve(!socket.destroyed);
      };
      socket.once('connect', settle).once('close', settle);
    });
    return { channel, connected };
  }

  /** See `ResponseTimer`. */
  unanswered_ms(now_ms: number): number {
    return this.#timer?.unanswered_ms(now_ms) ?? 0;
  }

  /** Input that is still in the gate is never delivered. */
  abort(): void {
    this.#input = 'reset';
    resetNow(this.#socket);
    this.receive('reset');
  }

  protected sendData(chunk: Buffer): boolean {
    const socket = this.#socket;
    if (socket.destroyed) return true;
    this.#written_ms = performance.now();
    this.#timer?.noteInput(this.#written_ms);
    // Small chunks that the gate releases together leave in one system call.
    if (socket.writableCorked === 0 && chunk.length < socket.writableHighWaterMark) {
      socket.cork();
      process.nextTick(uncork, socket);
    }
    this.#gate?.onInput(true);
    this.#pace(chunk.length);
    const has_capacity = socket.write(chunk, freeAfterWrite(chunk));
    return (has_capacity || socket.writableLength === 0) && !this.#is_pacing;
  }

  /**
   * Slows an upload to the speed of replication: queues a marker in the gate, and blocks until its release.
   */
  #pace(bytes: number): void {
    this.#paced_bytes += bytes;
    if (this.#paced_bytes < PACED_BYTES || this.#is_pacing) return;
    if (this.#gate === undefined || this.#paced_bytes < (this.#gate.pacedBytes?.() ?? Infinity)) return;
    this.#paced_bytes = 0;
    this.#is_pacing = true;
    this.#gate.onOutput(1, () => {
      this.#is_pacing = false;
      if (!this.#socket.writableNeedDrain) this.drained();
    });
  }

  protected sendEnd(): void {
    this.#gate?.onInput(false);
    this.#socket.end();
  }

  protected sendReset(): void {
    this.#gate?.onInput(false);
    resetAfterOutput(this.#socket, this.#written_ms);
  }

  /**
   * The kernel delivers the output that it has, and then the end. This saves a half-close and the wait for
   * its reply.
   */
  protected override sendClose(): void {
    if (this.#socket.writableLength > 0) return super.sendClose();
    this.#gate?.onInput(false);
    this.#socket.destroy();
  }

  protected consumed(bytes: number, was_spilled: boolean): void {
    this.#account(was_spilled ? 0 : -bytes - READ_OVERHEAD_BYTES);
  }

  protected spilled(bytes: number, chunks: number): void {
    this.#account(-bytes - chunks * READ_OVERHEAD_BYTES);
  }

  #onData(chunk: Buffer): void {
    if (this.is_closed) return;
    this.#account(chunk.length + READ_OVERHEAD_BYTES);
    this.#pass(chunk, chunk.length);
    if (this.#isFull()) this.#socket.pause();
  }

  /** Without a gate there is no reason to read ahead of the listener. */
  #isFull(): boolean {
    if (this.#gate === undefined) return this.#buffered_bytes > 0;
    return this.has_spilled_input || this.#gate.limits.isFull(this.#buffered_bytes, this.read_ahead_bytes);
  }

  #account(bytes: number): void {
    const limits = this.#gate?.limits;
    this.#buffered_bytes += bytes;
    if (limits !== undefined) limits.buffered_bytes += bytes;
    if (bytes > 0 || !this.#socket.isPaused()) return;
    if (!this.#isFull()) this.#socket.resume();
  }

  /**
   * Distinguishes a normal end from a reset. `wasReset` reads the socket's pending error, unless a failed
   * write has consumed it. The error of that write is EPIPE if the stream had ended before the reset.
   */
  #onEnd(): void {
    const error = this.#write_error;
    if (this.#input !== 'open') return;
    const was_reset = error === undefined ? wasReset(this.#socket) : error !== 'EPIPE';
    if (was_reset) return this.#onReset();
    this.#input = 'end';
    this.#pass('end', 0);
    if (error !== undefined) this.#onReset();
  }

  #onReset(): void {
    if (this.#input === 'reset') return;
    this.#input = 'reset';
    this.#socket.destroy();
    this.#pass('reset', 0);
    this.drained();
  }

  #pass(input: ChannelInput, bytes: number): void {
    if (this.is_closed) return;
    if (this.#gate === undefined) return this.receive(input);
    const send = (): void => this.receive(input);
    this.#gate.onOutput(bytes, bytes > 0 && this.#timer !== undefined ? this.#timer.timed(send) : send);
  }
}

function uncork(socket: Socket): void {
  socket.uncork();
}
