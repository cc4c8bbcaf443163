/**
 * One side of a proxied connection: a TCP socket (`SocketChannel`) or a stream in a tunnel (`TunnelStream`).
 *
 * A program may reject an upload with a response and then reset the connection. A Node.js stream discards its
 * buffered input when it fails, and would lose that response. A channel queues data, the end and a reset, and
 * delivers them strictly in the order of their arrival. It is broken as soon as a reset has arrived. It is
 * closed once a reset was delivered or sent, both directions have ended, or `close` was called, and then
 * accepts no more input or output.
 *
 * With a `Spill`, the queue of a slow listener moves to files, which keep their places in the order.
 */
import { MAX_BLOCK_BYTES } from './buffer-pool.js';
import type { Spill, SpillableQueue, SpillFile } from './spill.js';

/** A shorter queue is not worth a file. */
const MIN_SPILLED_BYTES = 32 * 1024;

/**
 * After a spill, a channel reads ahead by this share of the bytes that its listener has taken since. A client
 * that resumes regains its rate, and one that stays slow has little of its data written to files.
 */
const READ_AHEAD_SHARE = 1 / 8;

/** The input of a client that has left is discarded once the listener has taken none of it for this long. */
const ABANDONED_MS = 3_000;

export interface ChannelListener {
  readonly onData: (chunk: Buffer) => void;
  /** The remote side has half-closed. It may still be reading. */
  readonly onEnd: () => void;
  /** The connection has failed, possibly after `onEnd`. All earlier data has been delivered. */
  readonly onReset: () => void;
  /** Writing may continue after `write` has returned false. */
  readonly onDrain: () => void;
}

export type ChannelInput = Buffer | 'end' | 'reset';

export abstract class Channel implements SpillableQueue {
  readonly #spill: Spill | undefined;
  #listener: ChannelListener | undefined;
  #queue: (ChannelInput | SpillFile)[] = [];
  /** The queued data in memory, and in files. */
  #queued_bytes = 0;
  #spilled_bytes = 0;
  /** The bytes that the listener has taken: in total, before the last `checkIsSlow` and before the last spill. */
  #taken_bytes = 0;
  #taken_at_check: number | undefined;
  #taken_at_spill = -Infinity;
  /** Whether the file at the head of the queue is being read. */
  #is_loading = false;
  #onClosed: (() => void)[] = [];
  #is_paused = true;
  #is_delivering = false;
  #has_sent_end = false;
  #has_delivered_end = false;
  #is_broken = false;
  #is_closed = false;
  /** Whether paxosd has dropped the connection, and not the other side, which may still be executing a request. */
  was_dropped = false;
  /**
   * Whether the remote side is a client. Its reset must not wait forever behind input that the program does
   * not read, because the program would never learn that the client has left.
   */
  is_client = false;

  constructor(spill: Spill | undefined) {
    this.#spill = spill;
  }

  /** Whether both directions have ended, or the channel was reset. */
  get is_closed(): boolean {
    return this.#is_closed;
  }

  /** Whether the connection has failed. The listener may not have been notified yet. */
  get is_broken(): boolean {
    return this.#is_broken;
  }

  get queued_bytes(): number {
    return this.#queued_bytes;
  }

  /** How much input the channel should accept ahead of its listener, apart from other limits. */
  protected get read_ahead_bytes(): number {
    return Math.floor(READ_AHEAD_SHARE * (this.#taken_bytes - this.#taken_at_spill));
  }

  protected get has_spilled_input(): boolean {
    return this.#spilled_bytes > 0;
  }

  /** Input is queued until this is called. */
  start(listener: ChannelListener): void {
    this.#listener = listener;
    this.resume();
  }

  onClosed(callback: () => void): void {
    if (this.#is_closed) callback();
    else this.#onClosed.push(callback);
  }

  /**
   * Takes ownership of the chunk. Returns false if the caller must wait for `onDrain`. Output to a failed
   * connection is discarded.
   */
  write(chunk: Buffer): boolean {
    return this.#is_closed || this.#is_broken || this.sendData(chunk);
  }

  end(): void {
    if (this.#is_closed || this.#has_sent_end) return;
    this.#has_sent_end = true;
    if (!this.#is_broken) this.sendEnd();
    if (this.#has_delivered_end) this.#close();
  }

  /** Discards all input, and resets the connection after the output written so far. */
  reset(): void {
    if (this.#is_closed) return;
    this.#close();
    if (!this.#is_broken) this.sendReset();
  }

  /**
   * Ends a connection on which no more input is expected, without waiting for the remote side to end it too.
   */
  close(): void {
    if (this.#has_sent_end || this.#is_broken) return this.reset();
    if (this.#is_closed) return;
    this.#close();
    this.sendClose();
  }

  pause(): void {
    this.#is_paused = true;
  }

  resume(): void {
    this.#is_paused = false;
    this.#deliver();
  }

  /** As `abort`, for a connection that the other side has not ended. */
  drop(): void {
    this.was_dropped = true;
    this.abort();
  }

  /** Drops the connection at once. The listener receives the queued input and then a reset. */
  abstract abort(): void;

  protected abstract sendData(chunk: Buffer): boolean;
  protected abstract sendEnd(): void;
  protected abstract sendReset(): void;
  /** The listener has taken a chunk of this size. `was_spilled`: it came from a file. */
  protected abstract consumed(bytes: number, was_spilled: boolean): void;
  /** This many queued chunks with this total size have moved to a file. */
  protected abstract spilled(bytes: number, chunks: number): void;

  protected sendClose(): void {
    this.sendEnd();
    this.sendReset();
  }

  protected receive(input: ChannelInput): void {
    if (this.#is_closed || this.#is_broken) return;
    this.#queue.push(input);
    if (typeof input !== 'string') this.#queued_bytes += input.length;
    if (input === 'reset') {
      // Writes are discarded from now on, so a blocked writer is released. A client that reads only after it
      // has finished writing would otherwise wait forever.
      this.#is_broken = true;
      this.drained();
    }
    this.#deliver();
    if (input === 'reset' && this.is_client) this.expireInput();
    if (this.#queued_bytes >= MIN_SPILLED_BYTES) this.#spill?.watch(this);
  }

  /** Call when a client has left. Delivers the reset early if the listener stops taking its input. */
  protected expireInput(): void {
    if (this.#is_closed) return;
    const taken_bytes = this.#taken_bytes;
    const expire = (): void => {
      if (this.#taken_bytes > taken_bytes || this.#is_loading) return this.expireInput();
      if (this.#is_closed) return;
      this.#discardQueue();
      if (!this.#is_broken) return this.abort();
      this.#queue.push('reset');
      this.#deliver();
    };
    setTimeout(expire, ABANDONED_MS).unref();
  }

  checkIsSlow(): boolean {
    const taken_bytes = this.#taken_bytes - (this.#taken_at_check ?? -Infinity);
    this.#taken_at_check = this.#queued_bytes > 0 ? this.#taken_bytes : undefined;
    return this.#queued_bytes >= MIN_SPILLED_BYTES && taken_bytes < this.#queued_bytes;
  }

  async spillQueue(): Promise<void> {
    const spill = this.#spill;
    this.#taken_at_spill = this.#taken_bytes;
    while (spill !== undefined && this.#queued_bytes > 0) {
      const chunks = firstChunks(this.#queue);
      const file = await spill.write(chunks);
      // Chunks leave in order, so all are still queued if the first is.
      const at = this.#queue.findIndex((input) => input === chunks[0]);
      if (at < 0) {
        spill.remove(file);
        return;
      }
      this.#queue.splice(at, chunks.length, file);
      this.#queued_bytes -= file.bytes;
      this.#spilled_bytes += file.bytes;
      this.spilled(file.bytes, chunks.length);
    }
  }

  /** Delivers the file at the head of the queue. A listener that pauses meanwhile still receives it. */
  async #load(file: SpillFile, listener: ChannelListener): Promise<void> {
    this.#is_loading = true;
    const chunk = await this.#spill?.read(file);
    if (this.#is_closed) return;
    if (chunk === undefined) {
      // Later data or a normal end would hide the gap.
      this.#discardQueue();
      this.#queue.push('reset');
      this.drop();
    } else {
      this.#queue.shift();
      this.#spilled_bytes -= file.bytes;
      this.#spill?.remove(file);
      this.#deliverData(chunk, listener, true);
    }
    this.#is_loading = false;
    this.#deliver();
  }

  #deliverData(chunk: Buffer, listener: ChannelListener, was_spilled: boolean): void {
    this.#taken_bytes += chunk.length;
    listener.onData(chunk);
    if (!this.#is_closed) this.consumed(chunk.length, was_spilled);
  }

  #discardQueue(): void {
    for (const input of this.#queue) if (isFile(input)) this.#spill?.remove(input);
    this.#queue = [];
    this.#queued_bytes = 0;
    this.#spilled_bytes = 0;
  }

  protected drained(): void {
    if (!this.#is_closed) this.#listener?.onDrain();
  }

  #deliver(): void {
    const listener = this.#listener;
    if (listener === undefined || this.#is_delivering || this.#is_loading) return;
    this.#is_delivering = true;
    for (;;) {
      const input = this.#queue[0];
      if (input === undefined) break;
      // A pause delays only data. An end or a reset is delivered as soon as no data precedes it.
      if (this.#is_paused && typeof input !== 'string') break;
      if (isFile(input)) {
        void this.#load(input, listener);
        break;
      }
      this.#queue.shift();
      if (input === 'end') {
        this.#has_delivered_end = true;
        listener.onEnd();
        if (this.#has_sent_end) this.#close();
      } else if (input === 'reset') {
        this.#close();
        listener.onReset();
      } else {
        this.#queued_bytes -= input.length;
        this.#deliverData(input, listener, false);
      }
    }
    this.#is_delivering = false;
  }

  #close(): void {
    this.#is_closed = true;
    this.#discardQueue();
    for (const callback of this.#onClosed.splice(0)) callback();
  }
}

function isFile(input: ChannelInput | SpillFile): input is SpillFile {
  return typeof input !== 'string' && !Buffer.isBuffer(input);
}

/** Returns the first consecutive chunks in memory, which together are no larger than a single read can be. */
function firstChunks(queue: readonly (ChannelInput | SpillFile)[]): Buffer[] {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for (const input of queue) {
    const is_chunk = Buffer.isBuffer(input);
    if (chunks.length > 0 && (!is_chunk || bytes + input.length > MAX_BLOCK_BYTES)) break;
    if (!is_chunk) continue;
    chunks.push(input);
    bytes += input.length;
  }
  return chunks;
}

/** Passes data, half-closes, resets and backpressure in both directions. */
export function relay(one: Channel, other: Channel): void {
  const forward = (from: Channel, to: Channel): void =>
    from.start({
      onData: (chunk) => {
        if (!to.write(chunk)) from.pause();
      },
      onEnd: () => to.end(),
      onReset: () => to.reset(),
      onDrain: () => to.resume(),
    });
  forward(one, other);
  forward(other, one);
}
