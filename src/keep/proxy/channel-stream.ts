import { Duplex } from 'node:stream';
import type { Channel } from './channel.js';

/** Presents a channel as a stream, for the HTTP parser. A reset appears as the end, with `was_reset` set. */
export class ChannelStream extends Duplex {
  /** Whether the channel has delivered all its input. */
  is_over = false;
  was_reset = false;
  readonly #channel: Channel;
  #onDrain: (() => void) | undefined;

  constructor(channel: Channel) {
    super({ allowHalfOpen: true });
    this.#channel = channel;
    this.on('error', () => undefined);
    const drain = (): void => {
      const callback = this.#onDrain;
      this.#onDrain = undefined;
      callback?.();
    };
    const end = (was_reset: boolean): void => {
      if (this.is_over) return;
      [this.is_over, this.was_reset] = [true, was_reset];
      this.push(null);
    };
    channel.start({
      onData: (chunk) => {
        if (!this.push(chunk)) channel.pause();
      },
      onEnd: () => end(false),
      onReset: () => end(true),
      onDrain: drain,
    });
  }

  /** `http.Agent` calls this when it reuses a connection. */
  ref(): this {
    return this;
  }

  override _read(): void {
    this.#channel.resume();
  }

  override _write(chunk: Buffer, _: BufferEncoding, callback: () => void): void {
    if (chunk.length === 0 || this.#channel.write(chunk)) callback();
    else this.#onDrain = callback;
  }

  override _final(callback: () => void): void {
    this.#channel.end();
    callback();
  }

  override _destroy(error: Error | null, callback: (error: Error | null) => void): void {
    this.#channel.reset();
    callback(error);
  }
}
