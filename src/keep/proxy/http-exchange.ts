import { STATUS_CODES, type ClientRequest, type IncomingMessage, type ServerResponse } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import { errorCode } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import type { ChannelStream } from './channel-stream.js';
import { hasBody, isUpgrade, responseHeaders, upgradeHead } from './http-headers.js';
import type { HttpUpstream } from './http-upstream.js';
import type { ProxyCounts } from './limits.js';

/** RFC 9110, section 9.2.2. */
const IDEMPOTENT = new Set(['GET', 'HEAD', 'OPTIONS', 'TRACE', 'PUT', 'DELETE']);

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

const EMPTY = Buffer.alloc(0);

const UNKNOWN = 'The outcome is unknown: the request may or may not have been executed.';
const FAILURES = {
  lost: [502, 'unknown', `the connection to the program was lost before it responded. ${UNKNOWN}`],
  invalid: [502, 'unknown', `the program sent an invalid HTTP response. ${UNKNOWN}`],
  unavailable: [503, 'not-executed', 'the program is unavailable. The request was not executed; try again.'],
  malformed: [
    400,
    'not-executed',
    'the request cannot be forwarded, because it contains invalid characters.',
  ],
} as const;

/** `done`: nothing is left to do. Otherwise the client has received nothing yet. */
type Outcome = 'done' | keyof typeof FAILURES;

/** The client connection on which a request arrived. */
export interface ExchangeContext {
  readonly counts: ProxyCounts;
  readonly log: Log;
  /** Returns the connection's upstream if it can take another request now. */
  readonly reuse: () => HttpUpstream | undefined;
  /** Waits for a new upstream. Resolves to undefined on a timeout. */
  readonly connect: () => Promise<HttpUpstream | undefined>;
  /** Whether the client should use another node for its next request. */
  readonly isClosing: () => boolean;
  /** Resets the client connection. */
  readonly abort: () => void;
  /** Sends `head` to the client, and relays bytes from then on. */
  readonly upgrade: (upstream: ChannelStream, head: Buffer) => void;
}

/** Forwards one HTTP request and its response, and retries it if that is safe. */
export class HttpExchange {
  readonly #request: IncomingMessage;
  readonly #response: ServerResponse;
  readonly #headers: readonly string[];
  readonly #context: ExchangeContext;
  /** The body sent so far; undefined if the request cannot be retried. */
  #retained: Buffer[] | undefined;
  #retained_bytes = 0;
  #has_continued = false;
  #is_active = true;
  #is_closed = false;
  /** Ends the current attempt. */
  #cancel: (() => void) | undefined;

  constructor(
    request: IncomingMessage,
    response: ServerResponse,
    headers: readonly string[],
    context: ExchangeContext,
  ) {
    this.#request = request;
    this.#response = response;
    this.#headers = headers;
    this.#context = context;
    this.#retained = IDEMPOTENT.has(request.method ?? '') ? [] : undefined;
    context.counts.requests_total++;
    context.counts.requests_active++;
    response.sendDate = false;
    response.on('close', () => {
      this.#is_closed = true;
      this.#deactivate();
      this.#cancel?.();
    });
  }

  async run(): Promise<void> {
    const outcome = await this.#attemptRepeatedly();
    if (outcome !== 'done' && !this.#is_closed) this.#fail(outcome);
  }

  async #attemptRepeatedly(): Promise<Outcome> {
    const { counts, reuse, connect } = this.#context;
    const epochs = new Set<number>();
    let attempts = 0;
    for (;;) {
      const reused = reuse();
      const upstream = reused ?? (await connect());
      if (upstream === undefined) return epochs.size === 0 ? 'unavailable' : 'lost';
      const is_retry = epochs.size > 0;
      epochs.add(upstream.epoch);
      if (this.#is_closed || attempts >= MAX_ATTEMPTS + Math.min(MAX_FAILOVERS, epochs.size - 1)) {
        upstream.close();
        return 'lost';
      }
      if (is_retry) counts.retried_total++;
      if (reused === undefined) attempts++;
      const outcome = await this.#attempt(upstream);
      if (outcome !== 'lost' || this.#retained === undefined) return outcome;
      await pause(RETRY_PAUSE_MS);
    }
  }

  #deactivate(): void {
    if (this.#is_active) this.#context.counts.requests_active--;
    this.#is_active = false;
  }

  #attempt(upstream: HttpUpstream): Promise<Outcome> {
    const { method = '', url = '' } = this.#request;
    let outgoing: ClientRequest;
    try {
      outgoing = upstream.send(method, url, this.#headers);
    } catch {
      upstream.close();
      return Promise.resolve('malformed');
    }
    const leaveDrain = upstream.drain.enter();
    const stopBody = this.#sendBody(outgoing);
    return new Promise((resolve) => {
      let is_settled = false;
      const settle = (outcome: Outcome, keeps_upstream = false): void => {
        if (is_settled) return;
        is_settled = true;
        this.#cancel = undefined;
        stopBody();
        leaveDrain();
        if (!keeps_upstream) upstream.close();
        if (outcome === 'done' || !this.#response.headersSent) return resolve(outcome);
        this.#report('the response of the program is incomplete');
        this.#context.abort();
        resolve('done');
      };
      this.#cancel = () => settle('done');
      let incoming: IncomingMessage | undefined;
      outgoing.on('error', (error) => {
        // Surplus bytes after a complete response do not invalidate it.
        if (incoming?.complete !== true) settle(errorCode(error).startsWith('HPE_') ? 'invalid' : 'lost');
      });
      outgoing.on('continue', () => {
        if (!this.#has_continued && this.#request.httpVersion !== '1.0') this.#response.writeContinue();
        this.#has_continued = true;
      });
      outgoing.on('upgrade', (response, _, head) => {
        if (!isUpgrade(this.#request)) return settle('invalid');
        settle('done', true);
        this.#deactivate();
        this.#context.upgrade(upstream.stream, Buffer.concat([upgradeHead(response), head]));
      });
      outgoing.on('response', (response) => {
        incoming = response;
        // An event stream never finishes, so neither a switchover nor a shutdown waits for it.
        if (/^text\/event-stream/i.test(response.headers['content-type'] ?? '')) {
          leaveDrain();
          this.#deactivate();
        }
        this.#receive(response, upstream.stream, (outcome) =>
          settle(outcome, outcome === 'done' && outgoing.writableEnded),
        );
      });
    });
  }

  /** Sends the retained part of the body and then the rest. Returns the function that stops sending. */
  #sendBody(outgoing: ClientRequest): () => void {
    const request = this.#request;
    for (const chunk of this.#retained ?? []) outgoing.write(chunk);
    if (!hasBody(request) || request.readableEnded) {
      outgoing.end();
      return () => undefined;
    }
    const onData = (chunk: Buffer): void => {
      this.#retained_bytes += chunk.length;
      if (this.#retained_bytes > MAX_RETAINED_BYTES) this.#retained = undefined;
      this.#retained?.push(chunk);
      if (!outgoing.write(chunk)) request.pause();
    };
    const onEnd = (): void => void outgoing.end();
    const onDrain = (): void => void request.resume();
    // Sends the head, on which the program may respond before the body arrives.
    outgoing.on('drain', onDrain).write(EMPTY);
    request.on('data', onData).on('end', onEnd).resume();
    return () => {
      outgoing.off('drain', onDrain);
      request.off('data', onData).off('end', onEnd).pause();
    };
  }

  #receive(incoming: IncomingMessage, stream: ChannelStream, settle: (outcome: Outcome) => void): void {
    const response = this.#response;
    const { 'content-length': length, 'transfer-encoding': coding } = incoming.headers;
    const is_retained = this.#retained !== undefined && Number(length) <= MAX_RETAINED_BYTES;
    const chunks: Buffer[] = [];
    const writeHead = (): boolean => {
      if (this.#cancel === undefined) return false;
      try {
        if (!response.headersSent)
          this.#writeHead(incoming.statusCode ?? 0, incoming.statusMessage, responseHeaders(incoming));
        return true;
      } catch {
        settle('invalid');
        return false;
      }
    };
    incoming.on('error', () => settle('lost'));
    response.on('drain', () => incoming.resume());
    // The body of a stream may begin much later. Otherwise the head leaves together with the first bytes.
    if (length === undefined && writeHead()) response.write(EMPTY);
    incoming.on('data', (chunk: Buffer) => {
      if (is_retained) chunks.push(chunk);
      else if (writeHead() && !response.write(chunk)) incoming.pause();
    });
    incoming.on('end', () => {
      // Without a length, only a normal end of the connection shows that the body is complete.
      const is_delimited =
        length !== undefined || coding !== undefined || !mayHaveBody(this.#request, incoming);
      if (stream.was_reset && !is_delimited) return settle('lost');
      if (!writeHead()) return;
      settle('done');
      if (incoming.rawTrailers.length > 0) response.addTrailers(incoming.trailers);
      this.#end(chunks.length > 1 ? Buffer.concat(chunks) : chunks[0]);
    });
  }

  #writeHead(status: number, reason: string | undefined, headers: string[]): void {
    if (this.#context.isClosing()) this.#response.shouldKeepAlive = false;
    this.#response.writeHead(status, reason, headers);
  }

  /** Many clients read the response only after they have sent the whole request. */
  #end(body: Buffer | undefined): void {
    const request = this.#request;
    this.#response.end(body);
    request.resume();
    if (request.complete) return;
    const timer = setTimeout(() => request.complete || this.#context.abort(), DISCARD_MS).unref();
    request.once('close', () => clearTimeout(timer));
  }

  #fail(failure: keyof typeof FAILURES): void {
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

function mayHaveBody({ method }: IncomingMessage, { statusCode }: IncomingMessage): boolean {
  return method !== 'HEAD' && statusCode !== 204 && statusCode !== 304;
}
