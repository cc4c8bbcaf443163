import { Agent, request, type ClientRequest } from 'node:http';
import type { Duplex } from 'node:stream';
import { ChannelStream } from './channel-stream.js';
import type { Drain } from './drain.js';
import type { UpstreamConnection } from './router.js';

/** The limit on the head of a request or response. */
export const MAX_HEAD_BYTES = 64 * 1024;

/**
 * A connection is reused only this long after its last request began. A program that closes an idle
 * connection while a request is on its way would leave the outcome unknown; common servers wait 2 s or more.
 */
const REUSE_MS = 1_000;

/** One HTTP connection to the program. It serves a single client connection, one request at a time. */
export class HttpUpstream extends Agent {
  readonly stream: ChannelStream;
  readonly epoch: number;
  readonly drain: Drain;
  #started_ms = 0;
  /** Set while the connection is idle. */
  #timer: NodeJS.Timeout | undefined;
  #is_idle = false;

  constructor({ channel, epoch, drain }: UpstreamConnection) {
    super({ keepAlive: true, maxSockets: 1 });
    this.stream = new ChannelStream(channel);
    this.epoch = epoch;
    this.drain = drain;
  }

  get is_reusable(): boolean {
    const { stream, drain } = this;
    const is_recent = performance.now() - this.#started_ms < REUSE_MS;
    return this.#is_idle && is_recent && !stream.is_over && stream.writable && !drain.is_active;
  }

  /** Throws if the request cannot be represented. */
  send(method: string, path: string, headers: readonly string[]): ClientRequest {
    clearTimeout(this.#timer);
    this.#is_idle = false;
    this.#started_ms = performance.now();
    const outgoing = request({ agent: this, method, path, headers, maxHeaderSize: MAX_HEAD_BYTES });
    outgoing.maxHeadersCount = 0;
    return outgoing;
  }

  /** Closes the connection, with a reset unless it is idle. */
  close(): void {
    clearTimeout(this.#timer);
    if (this.#is_idle && this.stream.writable) this.stream.end(() => this.stream.destroy());
    else this.stream.destroy();
    this.#is_idle = false;
  }

  override createConnection(): Duplex {
    return this.stream;
  }

  /** Node.js calls this when the request and the response are complete, and both allow keep-alive. */
  override keepSocketAlive(): boolean {
    this.#is_idle = true;
    this.#timer = setTimeout(() => this.close(), REUSE_MS).unref();
    return true;
  }
}
