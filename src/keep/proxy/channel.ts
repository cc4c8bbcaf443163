/**
 * One side of a proxied connection: a TCP socket (`SocketChannel`) or a stream in a tunnel (`TunnelStream`).
 *
 * A program may reject an upload with a response and then reset the connection. A Node.js stream discards its
 * buffered input when it fails, and would lose that response. A channel queues data, the end and a reset, and
 * delivers them strictly in the order of their arrival. It is broken as soon as a reset has arrived. It is
 * closed once a reset was delivered or sent, both directions have ended, or `close` was called, and then
 * accepts no more input or output.
 */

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

export abstract class Channel {
  #listener: ChannelListener | undefined;
  #queue: ChannelInput[] = [];
  #onClosed: (() => void)[] = [];
  #is_paused = true;
  #is_delivering = false;
  #has_sent_end = false;
  #has_delivered_end = false;
  #is_broken = false;
  #is_closed = false;
  /** Whether paxosd has dropped the connection, and not the other side, which may still be executing a request. */
  was_dropped = false;

  /** Whether both directions have ended, or the channel was reset. */
  get is_closed(): boolean {
    return this.#is_closed;
  }

  /** Whether the connection has failed. The listener may not have been notified yet. */
  get is_broken(): boolean {
    return this.#is_broken;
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
  /** The listener has taken a chunk of this size. */
  protected abstract consumed(bytes: number): void;

  protected sendClose(): void {
    this.sendEnd();
    this.sendReset();
  }

  protected receive(input: ChannelInput): void {
    if (this.#is_closed || this.#is_broken) return;
    this.#queue.push(input);
    if (input === 'reset') {
      // Writes are discarded from now on, so a blocked writer is released. A client that reads only after it
      // has finished writing would otherwise wait forever.
      this.#is_broken = true;
      this.drained();
    }
    this.#deliver();
  }

  protected drained(): void {
    if (!this.#is_closed) this.#listener?.onDrain();
  }

  #deliver(): void {
    const listener = this.#listener;
    if (listener === undefined || this.#is_delivering) return;
    this.#is_delivering = true;
    for (;;) {
      const input = this.#queue[0];
      if (input === undefined) break;
      // A pause delays only data. An end or a reset is delivered as soon as no data precedes it.
      if (this.#is_paused && typeof input !== 'string') break;
      this.#queue.shift();
      if (input === 'end') {
        this.#has_delivered_end = true;
        listener.onEnd();
        if (this.#has_sent_end) this.#close();
      } else if (input === 'reset') {
        this.#close();
        listener.onReset();
      } else {
        listener.onData(input);
        if (!this.#is_closed) this.consumed(input.length);
      }
    }
    this.#is_delivering = false;
  }

  #close(): void {
    this.#is_closed = true;
    this.#queue = [];
    for (const callback of this.#onClosed.splice(0)) callback();
  }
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
