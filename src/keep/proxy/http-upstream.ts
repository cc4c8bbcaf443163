/**
 * One HTTP connection to the program, directly or through a tunnel. It serves a single client connection, one
 * request at a time: `send` makes it busy, and `release` idle again, until `close` or `upgrade`.
 *
 * Input is only ever attributed to the request in progress. Input on an idle connection closes it, and a
 * reset never completes a response.
 */
import { ChannelStream } from './channel-stream.js';
import type { Channel } from './channel.js';
import type { Drain } from './drain.js';
import { ResponseParser, type ResponseListener } from './http-response-parser.js';
import type { UpstreamConnection } from './router.js';

/** An idle connection may occupy a worker of the program, so it is closed after this time. */
const IDLE_MS = 1_000;

export interface UpstreamListener extends ResponseListener {
  /** The response will not be completed. `is_normal_end`: the running program has closed the connection. */
  onFailure(failure: 'lost' | 'invalid', is_normal_end?: boolean): void;
  /** Writing may continue after `Channel.write` has returned false. */
  onDrain(): void;
}

export class HttpUpstream {
  readonly channel: Channel;
  readonly epoch: number;
  readonly drain: Drain;
  /** Set while a request is in progress. */
  #listener: UpstreamListener | undefined;
  #parser: ResponseParser | undefined;
  /** Set after an upgrade. */
  #stream: ChannelStream | undefined;
  #is_open = true;
  #timer: NodeJS.Timeout | undefined;

  constructor({ channel, epoch, drain }: UpstreamConnection) {
    this.channel = channel;
    this.epoch = epoch;
    this.drain = drain;
  }

  get is_reusable(): boolean {
    const is_idle = this.#is_open && this.#listener === undefined && !this.channel.is_broken;
    return is_idle && !this.drain.is_active;
  }

  /** Begins a request. The caller writes its body to `channel`, and ends it with `release` or `close`. */
  send(method: string, head: Buffer, listener: UpstreamListener): void {
    const is_first = this.#parser === undefined;
    this.#listener = listener;
    this.#parser = new ResponseParser(method, listener);
    this.channel.write(head);
    // Input may be queued already, and the caller is not prepared for it before this returns.
    if (is_first) queueMicrotask(() => this.#start());
  }

  /** The request and its response are complete. */
  release(allows_reuse: boolean): void {
    this.#listener = undefined;
    if (!allows_reuse || this.#parser?.allows_reuse !== true) this.#end();
    if (!this.channel.is_closed) this.#restartIdleTimer();
    this.channel.resume();
  }

  /** A new request does not cancel the timer, so the timer checks that the connection is still idle. */
  #restartIdleTimer(): void {
    this.#timer?.refresh();
    this.#timer ??= setTimeout(() => {
      if (this.#listener === undefined) this.close();
    }, IDLE_MS).unref();
  }

  /** Returns the connection as a stream, after a 101 response. */
  upgrade(): ChannelStream {
    clearTimeout(this.#timer);
    this.#listener = undefined;
    this.#is_open = false;
    this.#stream = new ChannelStream(this.channel);
    return this.#stream;
  }

  /** Closes the connection, with a reset unless it is idle. */
  close(): void {
    if (this.#stream !== undefined) {
      this.#stream.destroy();
      return;
    }
    clearTimeout(this.#timer);
    const is_idle = this.#listener === undefined;
    this.#listener = undefined;
    this.#is_open = false;
    this.#parser?.stop();
    if (is_idle) this.channel.close();
    else this.channel.reset();
  }

  /** The channel calls this listener until the end of its current delivery, even after an upgrade. */
  #start(): void {
    this.channel.start({
      onData: (chunk) => (this.#stream === undefined ? this.#onData(chunk) : this.#stream.onData(chunk)),
      onEnd: () => (this.#stream === undefined ? this.#onEnd(true) : this.#stream.onEnd()),
      onReset: () => (this.#stream === undefined ? this.#onEnd(false) : this.#stream.onReset()),
      onDrain: () => (this.#stream ?? this.#listener)?.onDrain(),
    });
  }

  #onData(chunk: Buffer): void {
    // Input without a request must not pass for the next response.
    const listener = this.#listener;
    if (listener === undefined) {
      // More may follow, and would make the kernel reset a closed socket. After a half-close, the reset is
      // delayed.
      this.#end();
      return this.close();
    }
    try {
      this.#parser?.push(chunk);
    } catch {
      if (this.#listener === listener) listener.onFailure('invalid');
    }
  }

  /** Without a length, only a normal end of the connection shows that the body is complete. */
  #onEnd(is_normal: boolean): void {
    if (is_normal) this.#parser?.end();
    this.#listener?.onFailure('lost', is_normal);
    this.close();
  }

  #end(): void {
    this.#is_open = false;
    this.channel.end();
  }
}
