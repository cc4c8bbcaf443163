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

/** Longer answers are left out: no value of a log is longer. */
const MAX_ANSWER_BYTES = 1024 * 1024;

/** Besides those from 500 on: too slow, still at work on the first try, too early, too many. */
const LATER_STATUSES: ReadonlySet<number> = new Set([408, 409, 425, 429]);

/** All addresses of a name. */
export type Resolve = (name: string) => Promise<readonly LookupAddress[]>;

export interface Posting extends Pick<Service, 'url' | 'inside'> {
  readonly headers: Headers;
  readonly value: Uint8Array;
  /** The same for each try of one call. */
  readonly key: string | undefined;
  readonly timeout_ms: number;
  /** Absent: as the system says. */
  readonly resolve?: Resolve;
}

/** What a service has said. */
export interface Posted {
  /** `again`: nothing is decided yet. */
  readonly outcome: 'done' | 'refused' | 'again';
  /** Such as `503 Service Unavailable`. */
  readonly status: string;
  /** Undefined: it is no text, or too long. */
  readonly answer: string | undefined;
}

/** What a status means for a call. */
export function outcomeOf(status: number): Posted['outcome'] {
  if (status >= 200 && status < 300) return 'done';
  return status >= 500 || LATER_STATUSES.has(status) ? 'again' : 'refused';
}

/**
 * Sends a value to a service by POST. Follows no redirect: the operator has named this address and no other. Rejects with an Error if
 * there is no whole answer, and then nobody knows what was done.
 */
export async function post(posting: Posting): Promise<Posted> {
  const signal = AbortSignal.timeout(posting.timeout_ms);
  try {
    const response = await answerTo(posting, signal);
    const { statusCode: code = 0, statusMessage: text = '' } = response;
    const answer = await textOf(response);
    return { outcome: outcomeOf(code), status: printable(`${code} ${text}`.trim()), answer };
  } catch (error) {
    throw new Error(signal.aborted ? `no answer within ${posting.timeout_ms / 1000} s` : explain(error), {
      cause: error,
    });
  }
}

function answerTo(posting: Posting, signal: AbortSignal): Promise<IncomingMessage> {
  const { url, headers, value, key } = posting;
  const options: RequestOptions & { readonly rejectUnauthorized: boolean } = {
    method: 'POST',
    // A connection of its own, past proxies that the environment may name: what was checked is what is connected to.
    agent: false,
    lookup: guardedLookup(posting),
    // Whatever the environment says.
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

/** An address in the URL isn't looked up; the operator has written it, and may. */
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

/** Where a name leads; rejects if that may not be called. One bad address is enough: the next try could meet it. */
export async function addressesOf(
  name: string,
  inside: boolean,
  resolve: Resolve,
): Promise<readonly LookupAddress[]> {
  // This name says which machine is meant, as an address does, and no network is asked.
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
    `${name} leads to ${bad.address}, a ${internalKindOf(bad.address)} address, and isn't called; if that is meant, add --inside`,
  );
}

const systemResolve: Resolve = (name) => lookUp(name, { all: true });

/** Undefined if it is no text, or too long. */
async function textOf(response: IncomingMessage): Promise<string | undefined> {
  const parts: Uint8Array[] = [];
  let length = 0;
  for await (const part of response as AsyncIterable<Uint8Array>) {
    parts.push(part);
    length += part.length;
    // What follows could only make it longer; leaving the loop ends the connection.
    if (length > MAX_ANSWER_BYTES) return undefined;
  }
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(Buffer.concat(parts));
  } catch {
    return undefined;
  }
}

/** Codes of the platform for a certificate that nobody vouches for. */
const UNKNOWN_AUTHORITY = /SELF_SIGNED|UNABLE_TO_(GET_ISSUER|VERIFY)/;

function explain(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const code = 'code' in error ? String(error.code) : '';
  const advice = UNKNOWN_AUTHORITY.test(code)
    ? '; if its authority is your own, name the file with its certificate in NODE_EXTRA_CA_CERTS'
    : '';
  return `${printable(reasonOf(error))}${advice}`;
}
