import { lookup as lookUp } from 'node:dns/promises';
import type { LookupAddress } from 'node:dns';
import { request as requestHttp, type IncomingMessage, type RequestOptions } from 'node:http';
import { request as requestHttps } from 'node:https';
import type { LookupFunction } from 'node:net';
import { reasonOf } from '../../net/common/dial.js';
import { printable } from '../../common/logging.js';
import type { Headers } from './headers.js';
import { internalKindOf } from './internal-address.js';
import type { Service } from './service.js';

/** Longer responses are dropped, because they could not be logged. */
const MAX_ANSWER_BYTES = 1024 * 1024;

/**
 * Statuses that are retried in addition to 5xx: timeout, conflict with a running attempt, too early and rate
 * limited.
 */
const LATER_STATUSES: ReadonlySet<number> = new Set([408, 409, 425, 429]);

/** Resolves a host name to all its addresses. */
export type Resolve = (name: string) => Promise<readonly LookupAddress[]>;

export interface Posting extends Pick<Service, 'url' | 'inside'> {
  readonly headers: Headers;
  readonly value: Uint8Array;
  /** The idempotency key. */
  readonly key: string | undefined;
  readonly timeout_ms: number;
  /** Default: the system resolver. */
  readonly resolve?: Resolve;
}

/** The response of a service. */
export interface Posted {
  /** `again`: a temporary failure. */
  readonly outcome: 'done' | 'refused' | 'again';
  /** For example `503 Service Unavailable`. */
  readonly status: string;
  /** The body; undefined if it is too long or not UTF-8. */
  readonly answer: string | undefined;
}

/** Maps an HTTP status to an outcome. */
export function outcomeOf(status: number): Posted['outcome'] {
  if (status >= 200 && status < 300) return 'done';
  return status >= 500 || LATER_STATUSES.has(status) ? 'again' : 'refused';
}

/**
 * POSTs a value to a service. Redirects are not followed, because the operator authorized only this URL.
 * Rejects with an Error if no complete response arrives, in which case the outcome is unknown.
 */
export async function post(posting: Posting): Promise<Posted> {
  const signal = AbortSignal.timeout(posting.timeout_ms);
  try {
    const response = await answerTo(posting, signal);
    const { statusCode: code = 0, statusMessage: text = '' } = response;
    const answer = await textOf(response);
    return { outcome: outcomeOf(code), status: printable(`${code} ${text}`.trim()), answer };
  } catch (error) {
    throw new Error(signal.aborted ? `no response within ${posting.timeout_ms / 1000} s` : explain(error), {
      cause: error,
    });
  }
}

function answerTo(posting: Posting, signal: AbortSignal): Promise<IncomingMessage> {
  const { url, headers, value, key } = posting;
  const options: RequestOptions & { readonly rejectUnauthorized: boolean } = {
    method: 'POST',
    // A dedicated connection bypasses any proxy in the environment, so the checked address is the one that is
    // used.
    agent: false,
    lookup: guardedLookup(posting),
    // Overrides NODE_TLS_REJECT_UNAUTHORIZED.
    rejectUnauthorized: true,
    signal,
    headers: {
      'content-type': 'text/plain; charset=utf-8',
      ...headers,
      'content-length': value.length,
      ...(key !== undefined && { 'idempotency-key': key }),
    },
  };
  return new Promise((resolve, reject) => {
    const request = url.protocol === 'https:' ? requestHttps : requestHttp;
    request(url, options, resolve).on('error', reject).end(value);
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
  if (name === 'localhost')
    return [
      { address: '127.0.0.1', family: 4 },
      { address: '::1', family: 6 },
    ];
  const addresses = await resolve(name);
  if (addresses.length === 0) throw new Error(`${name} has no address`);
  const bad = inside ? undefined : addresses.find(({ address }) => internalKindOf(address) !== undefined);
  if (bad === undefined) return addresses;
  throw new Error(
    `${name} resolves to ${bad.address}, a ${internalKindOf(bad.address)} ` +
      'address, and was not called; add --inside to allow internal addresses',
  );
}

const systemResolve: Resolve = (name) => lookUp(name, { all: true });

/** Returns undefined if the body is too long or not UTF-8. */
async function textOf(response: IncomingMessage): Promise<string | undefined> {
  const parts: Uint8Array[] = [];
  let length = 0;
  for await (const part of response as AsyncIterable<Uint8Array>) {
    parts.push(part);
    length += part.length;
    // Leaving the loop closes the connection.
    if (length > MAX_ANSWER_BYTES) return undefined;
  }
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(Buffer.concat(parts));
  } catch {
    return undefined;
  }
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
