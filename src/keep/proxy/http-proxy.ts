/**
 * The client side of the ports in HTTP mode. `ProgramProxy` passes each connection to a Node.js HTTP server
 * that only parses it, and each request becomes an `HttpExchange`. After an upgrade, as to WebSocket, bytes
 * are relayed.
 *
 * A client connection has at most one connection to the program, which it shares with no other client.
 * Pipelined requests are forwarded one at a time and in order. Where a normal end or an error status could be
 * mistaken for the outcome of a request in progress, the connection is reset instead.
 */
import { createServer, IncomingMessage, ServerResponse, STATUS_CODES, type Server } from 'node:http';
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { RetryPolicy } from '../../cluster/program/proxy-retry.js';
import { errorCode } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { ChannelStream } from './channel-stream.js';
import { HttpExchange, type ExchangeContext } from './http-exchange.js';
import { isUpgrade, requestHead } from './http-headers.js';
import { MAX_HEAD_BYTES } from './http-response-parser.js';
import { HttpUpstream } from './http-upstream.js';
import type { ProxyCounts } from './limits.js';
import type { Endpoints } from './proxy-protocol.js';
import type { Router } from './router.js';
import { MAX_LINGER_MS, resetAfterOutput, resetNow, wasReset } from './sockets.js';
import type { TrustedHosts } from './trusted-hosts.js';

/** The time for the head of a request. The body has no limit, because uploads may be slow. */
const HEAD_TIMEOUT_MS = 60_000;

/** Longer than the idle timeouts of common load balancers, so that they close an idle connection first. */
const KEEP_ALIVE_MS = 620_000;

/** Pipelined requests are forwarded one at a time. A client that queues more is disconnected. */
const MAX_PIPELINED = 128;
const MAX_PIPELINED_BYTES = 256 * 1024;

/** The memory that a header's name or value uses in addition to its bytes. */
const FIELD_OVERHEAD_BYTES = 32;

/** By error code. The status for any other request that cannot be parsed is 400. */
const REJECTIONS: Readonly<Record<string, number>> = {
  ERR_HTTP_REQUEST_TIMEOUT: 408,
  HPE_CHUNK_EXTENSIONS_OVERFLOW: 413,
  HPE_HEADER_OVERFLOW: 431,
};

export interface HttpProxyOptions {
  readonly router: Router;
  readonly trusted: TrustedHosts;
  readonly retry: RetryPolicy;
  readonly counts: ProxyCounts;
  readonly log: Log;
  readonly isClosing: () => boolean;
  readonly onRequest: (request: IncomingMessage, peer: Endpoints) => void;
}

/**
 * Node.js hands over the socket for every request with `upgrade` set, and does not parse its body. This class
 * hides the flag for an upgrade that the proxy ignores, so that such a request is parsed like any other.
 */
class ProxiedRequest extends IncomingMessage {
  declare wants_upgrade: boolean | null;

  get upgrade(): boolean {
    return this.wants_upgrade === true && (this.method === 'CONNECT' || isUpgrade(this));
  }

  set upgrade(value: boolean | null) {
    this.wants_upgrade = value;
  }
}

export class HttpProxy {
  readonly #options: HttpProxyOptions;
  readonly #server: Server;
  readonly #clients = new WeakMap<Duplex, HttpClient>();

  constructor(options: HttpProxyOptions) {
    this.#options = options;
    const server = createServer({
      IncomingMessage: ProxiedRequest,
      maxHeaderSize: MAX_HEAD_BYTES,
      headersTimeout: HEAD_TIMEOUT_MS,
      requestTimeout: 0,
      keepAliveTimeout: KEEP_ALIVE_MS,
      insecureHTTPParser: false,
    });
    server.maxHeadersCount = 0;
    for (const event of ['request', 'checkContinue', 'checkExpectation']) {
      server.on(event, (request: IncomingMessage, response: ServerResponse) =>
        this.#clients.get(request.socket)?.enqueue(request, response),
      );
    }
    server.on('upgrade', (request, socket, head) => this.#clients.get(socket)?.upgrade(request, head));
    server.on('clientError', (error, socket) => this.#clients.get(socket)?.reject(error));
    // The server never listens by itself. This event starts its check of `headersTimeout`.
    server.emit('listening');
    this.#server = server;
  }

  serve(stream: Socket | ChannelStream, front: number, peer: Endpoints): void {
    this.#clients.set(stream, new HttpClient(stream, front, peer, this.#options));
    this.#server.emit('connection', stream);
    stream.resume();
  }

  close(): void {
    this.#server.close();
  }
}

/** One client connection, with its own connection to the program. */
class HttpClient {
  readonly #stream: Socket | ChannelStream;
  readonly #peer: Endpoints;
  readonly #options: HttpProxyOptions;
  readonly #context: ExchangeContext;
  /** Set if the peer is a trusted load balancer. */
  readonly #trusted: TrustedHosts | undefined;
  #upstream: HttpUpstream | undefined;
  /** The response in progress. */
  #response: ServerResponse | undefined;
  /** The number of pipelined requests that wait, and the size of their heads. */
  #queued = 0;
  #queued_bytes = 0;
  /** The client has left before the program responded to its upgrade. */
  readonly #cancelUpgrade = (): void => this.#abort();
  readonly #onFinish = (): void => (this.#response = undefined);

  constructor(stream: Socket | ChannelStream, front: number, peer: Endpoints, options: HttpProxyOptions) {
    const { router, counts, log, retry, isClosing } = options;
    this.#stream = stream;
    this.#peer = peer;
    this.#options = options;
    this.#trusted = options.trusted.has(peer.address) ? options.trusted : undefined;
    this.#context = {
      counts,
      log,
      retry,
      isClosing,
      reuse: () => (this.#upstream?.is_reusable === true ? this.#upstream : undefined),
      connect: async () => {
        this.#upstream?.close();
        const connection = await router.connect(front, peer, () => stream.writable);
        this.#upstream = connection && new HttpUpstream(connection);
        return this.#upstream;
      },
      abort: () => this.#abort(),
      cutOff: (is_reset) => this.#cutOff(is_reset),
      upgrade: (upstream, head) => this.#relay(upstream, head),
    };
    // Node.js calls this after the last response. Its own version resets a client that is still sending.
    Object.assign(stream, { destroySoon: () => this.#end() });
    stream.on('close', () => this.#upstream?.close());
    // Node.js responds to a half-close with its own, which would end a partial response normally.
    stream.on('end', () => {
      if (this.#response?.headersSent === true && !this.#response.writableEnded) this.#abort();
    });
  }

  enqueue(request: IncomingMessage, response: ServerResponse): void {
    if (response.socket !== null) return this.#forward(request, response);
    const size = (sum: number, text: string): number => sum + text.length + FIELD_OVERHEAD_BYTES;
    const bytes = request.rawHeaders.reduce(size, request.url?.length ?? 0);
    this.#queued_bytes += bytes;
    this.#queued++;
    if (this.#queued >= MAX_PIPELINED || this.#queued_bytes > MAX_PIPELINED_BYTES) return this.#abort();
    const forward = (): void => {
      this.#queued--;
      this.#queued_bytes -= bytes;
      this.#forward(request, response);
    };
    // Node.js assigns the socket when the previous response is complete.
    response.once('socket', () => process.nextTick(forward));
  }

  /**
   * The client's input cannot be parsed. While an earlier request is in progress, an error status would pass
   * for its response, although it may have been executed, and a normal end would truncate that response.
   */
  reject(error: Error): void {
    const response = this.#response;
    const is_own_body = response?.req.complete === false && !response.headersSent;
    if (!this.#stream.writable || (this.#is_busy && !is_own_body)) return this.#abort();
    const status = REJECTIONS[errorCode(error)] ?? 400;
    this.#stream.write(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nConnection: close\r\n\r\n`);
    this.#stream.destroy();
  }

  get #is_busy(): boolean {
    return this.#queued > 0 || this.#response !== undefined;
  }

  /** Node.js has detached the connection. If the program declines the upgrade, its response is the last. */
  upgrade(request: IncomingMessage, head: Buffer): void {
    const stream = this.#stream;
    if (this.#is_busy) return this.#abort();
    if (head.length > 0) stream.unshift(head);
    const response = new ServerResponse(request);
    response.shouldKeepAlive = false;
    response.assignSocket(stream as Socket);
    response.on('finish', () => this.#end());
    stream.on('drain', () => response.emit('drain')).on('end', this.#cancelUpgrade);
    this.#forward(request, response);
  }

  #forward(request: IncomingMessage, response: ServerResponse): void {
    if (!this.#stream.writable) return;
    this.#response = response.on('finish', this.#onFinish);
    this.#options.onRequest(request, this.#peer);
    new HttpExchange(request, response, this.#context).start(requestHead(request, this.#peer, this.#trusted));
  }

  #relay(upstream: ChannelStream, head: Buffer): void {
    const client = this.#stream;
    client.write(head);
    client.off('end', this.#cancelUpgrade).pipe(upstream, { end: false });
    client.on('end', () => {
      if (client instanceof Socket ? wasReset(client) : client.was_reset) client.destroy();
      else upstream.end();
    });
    upstream.on('end', () => this.#cutOff(upstream.was_reset)).pipe(client, { end: false });
  }

  /**
   * Ends the connection after the output written so far. A reset must not overtake that output: a client that
   * receives no byte of a response on a reused connection repeats the request, even a POST.
   */
  #cutOff(is_reset: boolean): void {
    const stream = this.#stream;
    if (!is_reset) this.#end();
    else if (stream instanceof Socket) resetAfterOutput(stream, performance.now());
    else stream.write('', () => stream.destroy());
  }

  #end(): void {
    const stream = this.#stream;
    stream.end(() => setTimeout(() => stream.destroy(), MAX_LINGER_MS).unref());
    stream.resume();
  }

  #abort(): void {
    if (this.#stream instanceof Socket) resetNow(this.#stream);
    else this.#stream.destroy();
  }
}
