/**
 * Presents a `Channel` as a Node.js stream, for the HTTP server and for upgraded connections. A stream that
 * fails discards its buffered input, so a reset appears as the end of the stream instead. The reader must
 * check `was_reset` before it treats the input as complete.
 */
import { Duplex } from 'node:stream';
import type { Channel, ChannelListener } from './channel.js';

export class ChannelStream extends Duplex implements ChannelListener {
  was_reset = false;
  readonly #channel: Channel;
  #is_over = false;
  #writeCallback: (() => void) | undefined;

  constructor(channel: Channel) {
    super({ allowHalfOpen: true });
    this.#channel = channel;
    this.on('error', () => undefined);
    channel.start(this);
  }

  onData(chunk: Buffer): void {
    if (!this.push(chunk)) this.#channel.pause();
  }

  onEnd(): void {
    if (!this.#is_over) this.push(null);
    this.#is_over = true;
  }

  onReset(): void {
    this.was_reset ||= !this.#is_over;
    this.onEnd();
  }

  onDrain(): void {
    const callback = this.#writeCallback;
    this.#writeCallback = undefined;
    callback?.();
  }

  override _read(): void {
    this.#channel.resume();
  }

  override _write(chunk: Buffer, _: BufferEncoding, callback: () => void): void {
    if (chunk.length === 0 || this.#channel.write(chunk)) callback();
    else this.#writeCallback = callback;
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
