/**
 * Forwards one HTTP request and its response, and retries the request if that is safe.
 *
 * When the connection to the program is lost, as in a failover, the proxy cannot know whether the program has
 * executed the request. It hides the failure where the `RetryPolicy` allows a repetition, and otherwise
 * reports the uncertainty.
 *
 * Normally there is one attempt: `start` obtains a connection to the program (the upstream), `#send` writes
 * the request, and the upstream calls `onHead`, `onBody` and `onComplete`. If the primary crashes before it
 * responds, a GET waits for the next primary and is sent again, while a POST receives status 502.
 *
 * The reaction to a failure depends on how far the exchange has come:
 *
 * - The request was never sent: status 503, or 400 for an invalid head, with `Paxosd-Outcome: not-executed`.
 * - It was sent, and the client has no part of the final response: a retry if possible, and otherwise status
 *   502 with `Paxosd-Outcome: unknown`. An invalid response is not retried.
 * - The client has part of the response: its connection is ended. To make this rare, a small response of
 *   known length to a retryable request is retained until it is complete.
 *
 * Invariants:
 *
 * - A request is repeated only if the policy covers its method and all of its body so far is in `#retained`.
 * - A write is not repeated in the epoch in which paxosd itself has dropped its connection. The first attempt
 *   may still be running, and would overwrite the writes that the client sends after the response to the second.
 * - `not-executed` is reported only if no attempt has sent the request.
 * - A truncated response never looks complete: without a length or chunks, the client's connection is reset.
 * - At most one attempt is in progress. It counts in the upstream's `Drain`, so a switchover waits for it,
 *   until it ends or turns into an event stream or an upgrade.
 *
 * The response has already passed the primary's output gate, so nothing here waits for replication.
 */
import { STATUS_CODES, type IncomingMessage, type ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import type { RetryPolicy } from '../../cluster/program/proxy-retry.js';
import type { Log } from '../../common/logging.js';
import { freeAfterWrite } from './buffer-pool.js';
import type { ChannelStream } from './channel-stream.js';
import { hasBody, interimHead, isUpgrade, responseHeaders, WITHOUT_BODY } from './http-headers.js';
import { isBodiless, type ResponseHead } from './http-response-parser.js';
import type { HttpUpstream, UpstreamListener } from './http-upstream.js';
import type { ProxyCounts } from './limits.js';

/** RFC 9110, sections 9.2.1 and 9.2.2. */
const SAFE = new Set(['GET', 'HEAD', 'OPTIONS', 'TRACE']);
const IDEMPOTENT = new Set([...SAFE, 'PUT', 'DELETE']);

const RETRIED_METHODS: Readonly<Record<RetryPolicy, ReadonlySet<string>>> = {
  reads: SAFE,
  idempotent: IDEMPOTENT,
};

/** A request body up to this size is retained for a retry. So is a response, until it is complete. */
export const MAX_RETAINED_BYTES = 64 * 1024;

/**
 * A request that crashes the program must not use up its restarts. It is therefore sent on at most this many
 * new connections, plus one for each of the first failovers.
 */
const MAX_ATTEMPTS = 2;
const MAX_FAILOVERS = 2;

/** The node needs a moment to notice that the program has exited. */
const RETRY_PAUSE_MS = 100;

/** After an early response, the rest of the request body is discarded for this long. */
const DISCARD_MS = 5_000;

/** Retained chunks are joined at this number, because each costs far more memory than one byte. */
const MAX_RETAINED_CHUNKS = 64;

const EMPTY = Buffer.alloc(0);
const CRLF = Buffer.from('\r\n');
const LAST_CHUNK = Buffer.from('0\r\n\r\n');

const UNKNOWN = 'The outcome is unknown: the request may or may not have been executed.';
const FAILURES = {
  lost: [502, 'unknown', `the connection to the program was lost before it responded. ${UNKNOWN}`],
  invalid: [502, 'unknown', `the program sent an invalid HTTP response. ${UNKNOWN}`],
  unavailable: [503, 'not-executed', 'the program is unavailable. The request was not executed; try again.'],
  malformed: [400, 'not-executed', 'the request cannot be forwarded, because its head is invalid.'],
} as const;

/** The client connection on which a request arrived. */
export interface ExchangeContext {
  readonly counts: ProxyCounts;
  readonly log: Log;
  readonly retry: RetryPolicy;
  /** Returns the connection's upstream if it can take another request now. */
  readonly reuse: () => HttpUpstream | undefined;
  /** Waits for a new upstream. Resolves to undefined on a timeout. */
  readonly connect: () => Promise<HttpUpstream | undefined>;
  /** Whether the client should use another node for its next request. */
  readonly isClosing: () => boolean;
  /** Resets the client connection, and discards its output. */
  readonly abort: () => void;
  /** Closes or resets the client connection after its output. */
  readonly cutOff: (is_reset: boolean) => void;
  /** Sends `head` to the client, and relays bytes from then on. */
  readonly upgrade: (upstream: ChannelStream, head: Buffer) => void;
}

export class HttpExchange implements UpstreamListener {
  readonly #request: IncomingMessage;
  readonly #response: ServerResponse;
  readonly #context: ExchangeContext;
  #request_head: Buffer = EMPTY;
  /** The body sent so far; undefined if the request cannot be retried. */
  #retained: Buffer[] | undefined;
  #retained_bytes = 0;
  /** The epochs in which the request was sent, and the number of new connections that it has used. */
  readonly #epochs: number[] = [];
  #attempts = 0;
  /** The epoch in which an attempt of a write may still be running. */
  #abandoned_epoch: number | undefined;
  /** Whether the client has received "100 Continue", which a retry must not repeat. */
  #has_continued = false;
  /** Whether the request counts in `requests_active`, for which a stopping node waits. */
  #is_active = true;
  #is_closed = false;

  /** The state of the current attempt. */
  #upstream: HttpUpstream | undefined;
  #leaveDrain: (() => void) | undefined;
  /** Set until the whole request has been sent. */
  #stopBody: (() => void) | undefined;
  /** The part of the response that the client has not received. */
  #head: ResponseHead | undefined;
  #chunks: Buffer[] = [];
  #left_bytes = 0;
  #is_response_retained = false;

  constructor(request: IncomingMessage, response: ServerResponse, context: ExchangeContext) {
    this.#request = request;
    this.#response = response;
    this.#context = context;
    this.#retained = RETRIED_METHODS[context.retry].has(request.method ?? '') ? [] : undefined;
    context.counts.requests_total++;
    context.counts.requests_active++;
    response.sendDate = false;
    response.on('close', () => {
      this.#is_closed = true;
      this.#deactivate();
      this.#endAttempt()?.close();
    });
  }

  /** `head` is the result of `requestHead`. */
  start(head: Buffer | undefined): void {
    if (head === undefined) return this.#fail('malformed');
    this.#request_head = head;
    // The program may close an idle connection at any time, so only a request that can be retried uses one.
    const { 'content-length': length = 0, 'transfer-encoding': coding } = this.#request.headers;
    const can_retry =
      this.#retained !== undefined && coding === undefined && Number(length) <= MAX_RETAINED_BYTES;
    const reused = can_retry ? this.#context.reuse() : undefined;
    if (reused === undefined) this.#connect();
    else this.#send(reused);
  }

  #connect(): void {
    const { counts, connect, abort } = this.#context;
    const epochs = this.#epochs;
    const onConnected = (upstream: HttpUpstream | undefined): void => {
      if (upstream === undefined) return this.#fail(epochs.length === 0 ? 'unavailable' : 'lost');
      const failovers = new Set([...epochs, upstream.epoch]).size - 1;
      const max_attempts = MAX_ATTEMPTS + Math.min(MAX_FAILOVERS, failovers);
      if (!this.#is_closed) this.#attempts++;
      if (this.#is_closed || this.#attempts > max_attempts || upstream.epoch === this.#abandoned_epoch) {
        upstream.close();
        return this.#fail('lost');
      }
      if (epochs.length > 0) counts.retried_total++;
      this.#send(upstream);
    };
    connect().then(onConnected).catch(abort);
  }

  #send(upstream: HttpUpstream): void {
    const request = this.#request;
    this.#upstream = upstream;
    this.#epochs.push(upstream.epoch);
    this.#leaveDrain = upstream.drain.enter();
    const has_body = hasBody(request);
    // In this order, a body that has arrived with the head leaves in the same system call.
    if (has_body) request.resume();
    upstream.send(request.method ?? '', this.#request_head, this);
    if (has_body) this.#sendBody(upstream);
  }

  /** Sends the retained part of the body and then the rest. */
  #sendBody({ channel }: HttpUpstream): void {
    const request = this.#request;
    const is_chunked = request.headers['transfer-encoding'] !== undefined;
    let left_bytes = Number(request.headers['content-length'] ?? Infinity);
    const write = (chunk: Buffer): void => {
      if (chunk.length === 0) return;
      const size = is_chunked ? Buffer.from(`${chunk.length.toString(16)}\r\n`) : undefined;
      const framed = size === undefined ? chunk : Buffer.concat([size, chunk, CRLF]);
      if (!channel.write(framed)) request.pause();
      left_bytes -= chunk.length;
      if (left_bytes === 0) onEnd();
    };
    const onData = (chunk: Buffer): void => {
      this.#retained_bytes += chunk.length;
      if (this.#retained_bytes > MAX_RETAINED_BYTES) this.#retained = undefined;
      if (this.#retained !== undefined) retain(this.#retained, chunk);
      write(chunk);
    };
    const onEnd = (): void => {
      if (is_chunked) channel.write(LAST_CHUNK);
      request.off('data', onData).off('end', onEnd);
      this.#stopBody = undefined;
    };
    this.#stopBody = () => request.off('data', onData).off('end', onEnd).pause();
    request.on('data', onData).on('end', onEnd);
    for (const chunk of this.#retained ?? []) write(chunk);
    if (is_chunked && request.readableEnded) onEnd();
  }

  /** Returns the upstream of the attempt, which the caller must release or close. */
  #endAttempt(): HttpUpstream | undefined {
    const upstream = this.#upstream;
    this.#stopBody?.();
    this.#leaveDrain?.();
    this.#upstream = undefined;
    this.#stopBody = undefined;
    this.#leaveDrain = undefined;
    return upstream;
  }

  #deactivate(): void {
    if (this.#is_active) this.#context.counts.requests_active--;
    this.#is_active = false;
  }

  onDrain(): void {
    this.#request.resume();
  }

  /** Interim responses are optional, so a client that is not reading gets no backlog of them. */
  onInterim(head: ResponseHead): void {
    const response = this.#response;
    if (this.#request.httpVersion === '1.0') return;
    if (head.status !== 100) {
      if (response.socket?.writableNeedDrain === false) response.socket.write(interimHead(head));
    } else if (!this.#has_continued) {
      this.#has_continued = true;
      response.writeContinue();
    }
  }

  onUpgrade(bytes: Buffer): void {
    if (!isUpgrade(this.#request)) return this.onFailure('invalid');
    const upstream = this.#endAttempt();
    this.#deactivate();
    if (upstream !== undefined) this.#context.upgrade(upstream.upgrade(), bytes);
  }

  onHead(head: ResponseHead): void {
    // Some programs send 408 when they close an idle connection (RFC 9110, section 15.5.9).
    if (head.status === 408 && this.#attempts === 0) return this.onFailure('lost');
    this.#head = head;
    this.#chunks = [];
    this.#left_bytes = Number(head.content_length ?? Infinity);
    this.#is_response_retained = this.#retained !== undefined && this.#left_bytes <= MAX_RETAINED_BYTES;
    // An event stream never finishes, so neither a switchover nor a shutdown waits for it.
    if (head.content_type?.startsWith('text/event-stream') === true) {
      this.#leaveDrain?.();
      this.#deactivate();
    }
    // The body of a stream may begin much later. Otherwise the head leaves together with the first bytes.
    if (head.content_length === undefined) this.#write(EMPTY);
  }

  onBody(chunk: Buffer): void {
    this.#left_bytes -= chunk.length;
    if (this.#is_response_retained || this.#left_bytes === 0) retain(this.#chunks, chunk);
    else this.#write(chunk);
  }

  onComplete(trailers: readonly string[]): void {
    const request = this.#request;
    const chunks = this.#chunks;
    this.#flushHead();
    if (trailers.length > 0) {
      this.#response.addTrailers(
        trailers.flatMap((name, i): [string, string][] =>
          i % 2 === 0 ? [[name, trailers[i + 1] ?? '']] : [],
        ),
      );
    }
    const is_request_sent = this.#stopBody === undefined;
    const upstream = this.#endAttempt();
    // A program that has ignored the body would parse it as further requests, and respond to them.
    const has_unexpected_body = WITHOUT_BODY.has(request.method ?? '') && hasBody(request);
    if (is_request_sent) upstream?.release(!has_unexpected_body);
    else upstream?.close();
    this.#end(chunks.length > 1 ? Buffer.concat(chunks) : chunks[0]);
  }

  onFailure(failure: 'lost' | 'invalid', is_normal_end = false): void {
    const upstream = this.#endAttempt();
    const is_write = !SAFE.has(this.#request.method ?? '');
    if (is_write && upstream?.channel.was_dropped === true) this.#abandoned_epoch = upstream.epoch;
    upstream?.close();
    if (this.#response.headersSent) {
      this.#report('the response of the program is incomplete');
      this.#deactivate();
      this.#request.resume();
      // Without a length or chunks, a normal end would mark the response as complete.
      const is_delimited = this.#response.chunkedEncoding || this.#left_bytes < Infinity;
      // Recent Node.js retains written chunks in the response until the next tick, where `cutOff` would miss them.
      while (this.#response.writableCorked > 0) this.#response.uncork();
      this.#context.cutOff(!is_normal_end || !is_delimited);
    } else if (failure === 'invalid' || this.#retained === undefined) this.#fail(failure);
    else setTimeout(() => this.#connect(), RETRY_PAUSE_MS);
  }

  #write(chunk: Buffer): void {
    const response = this.#response;
    const is_first_write = this.#flushHead();
    if (is_first_write) response.on('drain', () => this.#upstream?.channel.resume());
    if (!response.write(chunk, this.#freeAfterWrite(chunk))) this.#upstream?.channel.pause();
  }

  /** A `ChannelStream` still uses the chunk after its write callback, and frees the chunk itself. */
  #freeAfterWrite(chunk: Buffer): (() => void) | undefined {
    return this.#response.socket instanceof Socket ? freeAfterWrite(chunk) : undefined;
  }

  /** Returns false if the head of the response has been written before. */
  #flushHead(): boolean {
    const head = this.#head;
    this.#head = undefined;
    if (head === undefined) return false;
    const is_chunked =
      head.content_length === undefined &&
      this.#response.useChunkedEncodingByDefault &&
      !isBodiless(this.#request.method ?? '', head.status);
    this.#writeHead(head.status, head.reason, responseHeaders(head, is_chunked));
    return true;
  }

  #writeHead(status: number, reason: string | undefined, headers: string[]): void {
    if (this.#context.isClosing()) this.#response.shouldKeepAlive = false;
    this.#response.writeHead(status, reason, headers);
  }

  /**
   * Ends the response, and discards the rest of the request body for up to `DISCARD_MS`. Many clients read
   * the response only after they have sent the whole request.
   */
  #end(body: Buffer | undefined): void {
    const request = this.#request;
    this.#response.end(body, body && this.#freeAfterWrite(body));
    request.resume();
    if (request.complete) return;
    const timer = setTimeout(() => {
      if (!request.complete) this.#context.abort();
    }, DISCARD_MS).unref();
    request.once('close', () => clearTimeout(timer));
  }

  #fail(failure: keyof typeof FAILURES): void {
    if (this.#is_closed) return;
    const [status, outcome, text] = FAILURES[failure];
    const body = Buffer.from(`paxosd: ${text}\n`);
    this.#report(`status ${status}: ${text}`);
    this.#writeHead(status, STATUS_CODES[status], [
      ...['Content-Type', 'text/plain; charset=utf-8', 'Content-Length', String(body.length)],
      ...['Cache-Control', 'no-store', 'Paxosd-Outcome', outcome],
      ...(status === 503 ? ['Retry-After', '1'] : []),
    ]);
    this.#end(body);
  }

  /** The target is not logged, because it may contain a secret. */
  #report(text: string): void {
    this.#context.counts.failed_total++;
    this.#context.log('warn', 'keep-proxy-failed', `a ${this.#request.method} request failed: ${text}`);
  }
}

function retain(chunks: Buffer[], chunk: Buffer): void {
  chunks.push(chunk);
  if (chunks.length >= MAX_RETAINED_CHUNKS) chunks.push(Buffer.concat(chunks.splice(0)));
}
