import { isUtf8 } from 'node:buffer';
import { lookup as lookUp } from 'node:dns/promises';
import type { LookupAddress } from 'node:dns';
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import type { LookupFunction } from 'node:net';
import { readBody, sendRequest } from '../../common/http-client.js';
import { reasonOf } from '../../net/common/dial.js';
import { printable } from '../../common/logging.js';
import type { Headers } from './headers.js';
import { internalKindOf } from './internal-address.js';
import type { Service } from './service.js';
import type { CallEnd } from './target.js';
import { VERSION } from '../../common/version.js';

/** Longer responses are dropped, because they could not be logged. */
const MAX_ANSWER_BYTES = 1024 * 1024;

/**
 * Statuses that are retried in addition to 5xx: timeout, conflict with a running attempt, too early and rate
 * limited.
 */
const LATER_STATUSES: ReadonlySet<number> = new Set([408, 409, 425, 429]);

/** Server errors that a retry cannot change: Not Implemented and HTTP Version Not Supported. */
const PERMANENT_STATUSES: ReadonlySet<number> = new Set([501, 505]);

/** Resolves a host name to all its addresses. */
export type Resolve = (name: string) => Promise<readonly LookupAddress[]>;

export interface Posting extends Pick<Service, 'url' | 'inside'> {
  readonly headers: Headers;
  readonly value: Uint8Array;
  /** The idempotency key. */
  readonly key: string | undefined;
  readonly timeout_ms: number;
  /** Cancels the request. */
  readonly signal?: AbortSignal;
  /** Called when the connection is established. Before that, the service has received nothing. */
  readonly onConnected?: () => void;
  /** Default: the system resolver. */
  readonly resolve?: Resolve;
}

/** The response of a service. */
export interface Posted extends Pick<CallEnd, 'outcome' | 'retry_after_ms'> {
  /** For example `503 Service Unavailable`. */
  readonly status: string;
  /** The body; undefined if it is too long or not UTF-8. */
  readonly answer: string | undefined;
}

/**
 * Maps an HTTP status to an outcome. 303 is the usual response to a processed POST (RFC 9110, 15.4.4).
 * Services send 302 both for that purpose and to redirect an unprocessed request to a login page.
 */
export function outcomeOf(status: number): Posted['outcome'] {
  if ((status >= 200 && status < 300) || status === 303) return 'done';
  if (status === 302) return 'unknown';
  if (PERMANENT_STATUSES.has(status)) return 'refused';
  return status >= 500 || LATER_STATUSES.has(status) ? 'again' : 'refused';
}

/**
 * Parses `Retry-After`, which is a number of seconds or a date (RFC 9110, 10.2.3). A date is compared with
 * the `Date` header if there is one, so that the clocks need not agree.
 */
export function retryAfter_ms({
  'retry-after': text = '',
  date = '',
}: IncomingHttpHeaders): number | undefined {
  if (/^\d+$/.test(text)) return 1000 * Number(text);
  const delay_ms = parseDate(text) - (parseDate(date) || Date.now());
  return delay_ms > 0 ? delay_ms : undefined;
}

/** Parses an HTTP date; NaN if it is invalid. The obsolete asctime format is in GMT but omits the zone. */
function parseDate(text: string): number {
  return /^[A-Z][a-z]{2}/.test(text) ? Date.parse(text.endsWith('GMT') ? text : `${text} GMT`) : Number.NaN;
}

/**
 * POSTs a value to a service. Redirects are not followed, because the operator authorized only this URL.
 * Rejects with an Error if no complete response arrives, in which case the outcome is unknown.
 */
export async function post(posting: Posting): Promise<Posted> {
  const { timeout_ms, signal } = posting;
  const cancel = new AbortController();
  const abort = (): void => cancel.abort(new Error('the request was cancelled'));
  const timer = setTimeout(
    () => cancel.abort(new Error(`no response within ${timeout_ms / 1000} s`)),
    timeout_ms,
  );
  signal?.addEventListener('abort', abort);
  try {
    signal?.throwIfAborted();
    const response = await answerTo(posting, cancel.signal);
    const { statusCode: code = 0, statusMessage: text = '' } = response;
    const outcome = outcomeOf(code);
    const retry_after_ms = outcome === 'again' ? retryAfter_ms(response.headers) : undefined;
    const answer = await textOf(response);
    // A body without a length ends when its connection is destroyed.
    cancel.signal.throwIfAborted();
    const status = printable(`${code} ${text}`.trim());
    return { outcome, status, answer, ...(retry_after_ms !== undefined && { retry_after_ms }) };
  } catch (error) {
    throw new Error(explain(cancel.signal.aborted ? cancel.signal.reason : error), { cause: error });
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener('abort', abort);
  }
}

function answerTo(posting: Posting, signal: AbortSignal): Promise<IncomingMessage> {
  const { url, headers, value, key, onConnected } = posting;
  const connected = url.protocol === 'https:' ? 'secureConnect' : 'connect';
  // The connection is direct, so the checked address is the one that is used. It is also new, because a
  // failure on a reused one would not show whether the request has arrived.
  return sendRequest(url, {
    method: 'POST',
    lookup: guardedLookup(posting),
    signal,
    body: value,
    onRequest: (request) => request.on('socket', (socket) => socket.once(connected, () => onConnected?.())),
    headers: {
      'content-type': 'text/plain; charset=utf-8',
      'user-agent': `paxosd/${VERSION}`,
      ...headers,
      'content-length': value.length,
      ...(key !== undefined && { 'idempotency-key': key }),
    },
  });
}

/** An IP address in the URL is not looked up and so not checked: the operator chose it explicitly. */
function guardedLookup({ inside, resolve = systemResolve }: Posting): LookupFunction {
  return (name, options, callback) => {
    addressesOf(name, inside, resolve).then(
      (addresses) => {
        const [first] = addresses;
        if (options.all === true) callback(null, [...addresses]);
        else callback(null, first?.address ?? '', first?.family);
      },
      (error: unknown) => callback(error instanceof Error ? error : new Error(String(error)), ''),
    );
  };
}

/**
 * Resolves a host name. Rejects if any address is internal and `inside` is not set, because any of them could
 * be used.
 */
export async function addressesOf(
  name: string,
  inside: boolean,
  resolve: Resolve,
): Promise<readonly LookupAddress[]> {
  // `localhost` is as explicit as an IP address and needs no DNS query.
  if (name === 'localhost') {
    return [
      { address: '127.0.0.1', family: 4 },
      { address: '::1', family: 6 },
    ];
  }
  const addresses = await resolve(name);
  if (addresses.length === 0) throw new Error(`${name} has no address`);
  const bad = inside ? undefined : addresses.find(({ address }) => internalKindOf(address) !== undefined);
  if (bad === undefined) return addresses;
  throw new Error(
    `${name} resolves to ${bad.address}, a ${internalKindOf(bad.address)} ` +
      'address, and was not called; add --inside to allow internal addresses',
  );
}

/** Lookups in progress. Concurrent calls share one, because each occupies a thread of the I/O pool. */
const lookups = new Map<string, ReturnType<Resolve>>();

const systemResolve: Resolve = (name) => {
  const lookup = lookups.get(name) ?? lookUp(name, { all: true }).finally(() => lookups.delete(name));
  lookups.set(name, lookup);
  return lookup;
};

/** Returns undefined if the body is too long or not UTF-8. */
async function textOf(response: IncomingMessage): Promise<string | undefined> {
  const body = await readBody(response, MAX_ANSWER_BYTES);
  return body !== undefined && isUtf8(body) ? body.toString() : undefined;
}

/** Node.js error codes for a certificate from an untrusted CA. */
const UNKNOWN_AUTHORITY = /SELF_SIGNED|UNABLE_TO_(GET_ISSUER|VERIFY)/;

function explain(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const code = 'code' in error ? String(error.code) : '';
  const advice = UNKNOWN_AUTHORITY.test(code)
    ? '; to trust a private CA, set NODE_EXTRA_CA_CERTS to its certificate file'
    : '';
  return `${printable(reasonOf(error))}${advice}`;
}
