/** An S3 client for four operations. It sends only plain, signed requests, which every provider accepts. */
import { createHash } from 'node:crypto';
import { Agent as HttpAgent, request as httpRequest, type IncomingHttpHeaders } from 'node:http';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';
import { setTimeout as delay } from 'node:timers/promises';

import { ADDRESS_TIMEOUT } from '../common/address-timeout.js';
import { errorCode } from '../common/errors.js';
import { CredentialSource, type Environment, type S3Credentials } from './credentials.js';
import { isRegion, type S3Location } from './location.js';
import {
  checkKey,
  noRequests,
  StoreError,
  type Listing,
  type ObjectStore,
  type Operation,
  type PutOptions,
  type PutResult,
  type RequestOptions,
  type StoredObject,
} from './object-store.js';

/** The retries of one request after transient failures. The request fails when either list is used up. */
export interface RetryPolicy {
  /** The pause before each retry. */
  readonly delays_ms: readonly number[];
  /** The deadline of an attempt, plus the allowance for its body. Each timeout advances to the next one. */
  readonly deadlines_ms: readonly [number, ...number[]];
}

/** A lost request costs seconds, and a store that is merely slow still gets the time to respond. */
export const DEFAULT_RETRIES: RetryPolicy = {
  delays_ms: [100, 500, 2_000],
  deadlines_ms: [5_000, 10_000, 20_000, 40_000],
};

interface Request extends RequestOptions {
  readonly operation: Operation;
  /** The object's key, or the prefix of a listing. */
  readonly key: string;
  readonly query?: Record<string, string>;
  readonly headers?: Record<string, string>;
  readonly body?: Uint8Array;
}

interface Attempt extends Request {
  readonly timeout_ms: number;
  readonly is_retry: boolean;
}

interface Response {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
  /** Whether the request had a session token. */
  readonly is_temporary: boolean;
}

const METHODS = { put: 'PUT', get: 'GET', list: 'GET', delete: 'DELETE' } as const;
/** Bounds memory if the URL names foreign objects. */
const MAX_RESPONSE_BYTES = 256 << 20;
/**
 * A body extends the deadline by its transfer time at this rate, so that a slow link still makes progress.
 */
const MIN_BYTES_PER_MS = 32;
/** The signer adds a key for each day and each secret. */
const MAX_SIGNING_KEYS = 8;

/** The global agents would use the proxy of the environment under NODE_USE_ENV_PROXY. */
const IDLE_CONNECTIONS = { keepAlive: true, timeout: 5_000 };
const HTTP = { send: httpRequest, agent: new HttpAgent(IDLE_CONNECTIONS) };
const HTTPS = { send: httpsRequest, agent: new HttpsAgent(IDLE_CONNECTIONS) };

/** The domains of the AWS partitions other than amazonaws.com, by the prefix of their regions. */
const AWS_DOMAINS: Readonly<Record<string, string>> = { cn: 'amazonaws.com.cn', eusc: 'amazonaws.eu' };

const CHECK_KEYS = 'Check the access key ID and the secret access key';
const RENEW = 'Renew the credentials. A file or a command is read again without a restart';
const CHECK_ADDRESS = 'Check the endpoint and the region in the URL';
const REMEDIES: Readonly<Record<string, string>> = {
  AccessDenied: 'Allow s3:PutObject, s3:GetObject, s3:DeleteObject and s3:ListBucket for these credentials',
  InvalidAccessKeyId: CHECK_KEYS,
  SignatureDoesNotMatch: CHECK_KEYS,
  ExpiredToken: RENEW,
  InvalidToken: RENEW,
  InvalidTokenId: RENEW,
  TokenRefreshRequired: RENEW,
  AuthorizationHeaderMalformed: CHECK_ADDRESS,
  IllegalLocationConstraintException: CHECK_ADDRESS,
  InvalidObjectState: 'The object is archived. Restore it, and exclude the prefix from lifecycle rules',
  NoSuchBucket: 'Create the bucket, or correct its name',
  RequestTimeTooSkewed: "Correct this machine's clock",
};
const TRANSIENT_CODES = [
  'RequestTimeout',
  'ConditionalRequestConflict',
  'OperationAborted',
  'IncompleteBody',
  'BadDigest',
  'InternalError',
  'ServiceUnavailable',
  'SlowDown',
];

export class S3Store implements ObjectStore {
  readonly url: string;
  readonly requests = noRequests();
  readonly #credentials: CredentialSource;
  readonly #signingKeys = new Map<string, ArrayBuffer>();
  readonly #region: string;
  /** The URL of the bucket, without a trailing slash. */
  readonly #base: string;

  constructor(
    private readonly location: S3Location,
    env: Environment,
    private readonly retries = DEFAULT_RETRIES,
    /** The size of a listing's pages; 1,000 is the maximum of S3. */
    private readonly page_keys = 1000,
  ) {
    this.url = location.url;
    this.#credentials = new CredentialSource(env);
    const regions = [location.region, env['AWS_REGION'], env['AWS_DEFAULT_REGION']];
    this.#region = regions.find((region) => region !== undefined && isRegion(region)) ?? 'us-east-1';
    this.#base = bucketUrl(location, this.#region);
  }

  async put(key: string, body: Uint8Array, options: PutOptions = {}): Promise<PutResult> {
    const { if_absent = false } = options;
    // Buckets with Object Lock require Content-MD5.
    const headers = {
      'content-md5': createHash('md5').update(body).digest('base64'),
      ...(if_absent && { 'if-none-match': '*' }),
    };
    const request: Request = { ...options, operation: 'put', key: checkKey(key), body, headers };
    return this.#request(request, (response) => {
      // The ETag distinguishes the store from a web server that returns 200 for everything.
      if (isSuccess(response) && response.headers.etag !== undefined) return 'stored';
      if (if_absent && response.status === 412) return 'exists';
      if (if_absent && response.status === 501) return 'unsupported';
      throw this.#rejection(request, response);
    });
  }

  async get(key: string, options: RequestOptions = {}): Promise<Buffer | undefined> {
    const request: Request = { ...options, operation: 'get', key: checkKey(key) };
    return this.#request(request, (response) => {
      if (response.status === 200) return response.body;
      if (isNoSuchKey(response)) return undefined;
      throw this.#rejection(request, response);
    });
  }

  async delete(key: string, options: RequestOptions = {}): Promise<void> {
    const request: Request = { ...options, operation: 'delete', key: checkKey(key) };
    await this.#request(request, (response) => {
      if (!isSuccess(response) && !isNoSuchKey(response)) throw this.#rejection(request, response);
    });
  }

  async list(prefix: string, options: RequestOptions = {}): Promise<Listing> {
    const objects: StoredObject[] = [];
    const first = {
      'list-type': '2',
      prefix: this.location.prefix + prefix,
      'max-keys': `${this.page_keys}`,
    };
    for (let token: string | undefined; ;) {
      const query = token === undefined ? first : { ...first, 'continuation-token': token };
      const request: Request = { ...options, operation: 'list', key: prefix, query };
      const page = await this.#request(request, (response) => this.#page(request, response));
      objects.push(...page.objects);
      token = page.next;
      // Not every provider sorts its listings.
      if (token === undefined) {
        return { objects: objects.sort((a, b) => (a.key < b.key ? -1 : 1)), date_ms: page.date_ms };
      }
    }
  }

  /** Parses one page of a listing. `next` is the continuation token, unless the page is the last. */
  #page(request: Request, response: Response): Listing & { readonly next: string | undefined } {
    if (!isSuccess(response)) throw this.#rejection(request, response);
    const xml = response.body.toString();
    const incomplete = this.#error(request, 'the listing is incomplete', 'BadResponse', true);
    if (!/<\/ListBucketResult>\s*$/.test(xml)) throw incomplete;
    const objects = [...xml.matchAll(/<Contents>.*?<\/Contents>/gs)].map(([contents]) => {
      const key = element(contents, 'Key');
      if (!key?.startsWith(this.location.prefix + request.key)) throw incomplete;
      return { key: key.slice(this.location.prefix.length), bytes: Number(element(contents, 'Size')) };
    });
    const is_last = element(xml, 'IsTruncated') === 'false';
    const next = is_last ? undefined : element(xml, 'NextContinuationToken');
    if (!is_last && (!next || next === request.query?.['continuation-token'])) throw incomplete;
    return { objects, date_ms: Date.parse(response.headers.date ?? '') || undefined, next };
  }

  /**
   * Sends a request until `interpret` accepts the response, or a failure is not transient. An earlier attempt
   * may have taken effect, so a conditional PUT can return `exists` for the caller's own object.
   */
  async #request<T>(request: Request, interpret: (response: Response) => T): Promise<T> {
    const delays_ms = [...this.retries.delays_ms];
    const [first_ms, ...later_ms] = this.retries.deadlines_ms;
    for (let attempt: Attempt = { ...request, timeout_ms: first_ms, is_retry: false }; ;) {
      try {
        return interpret(await this.#send(attempt));
      } catch (error) {
        if (!(error instanceof StoreError) || !error.is_transient) throw error;
        const delay_ms = delays_ms.shift();
        const timeout_ms = error.code === 'Timeout' ? later_ms.shift() : attempt.timeout_ms;
        if (delay_ms === undefined || timeout_ms === undefined) throw error;
        await delay(delay_ms, undefined, { signal: request.signal }).catch(() => Promise.reject(error));
        attempt = { ...request, timeout_ms, is_retry: true };
      }
    }
  }

  /** A request that was rejected for its credentials had no effect, so it is repeated with new ones. */
  async #send(request: Attempt): Promise<Response> {
    const credentials = await this.#credentials.get();
    const response = await this.#sendAs(credentials, request);
    const is_renewed =
      [400, 401, 403].includes(response.status) && (await this.#credentials.renew(credentials));
    return is_renewed ? this.#sendAs(await this.#credentials.get(), request) : response;
  }

  async #sendAs(credentials: S3Credentials, request: Attempt): Promise<Response> {
    const { operation, key, query = {}, body = new Uint8Array() } = request;
    const search = Object.entries(query).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
    const path = operation === 'list' ? `?${search.join('&')}` : this.location.prefix + key;
    // Loaded on first use, because it loads the fetch implementation, which most nodes never need.
    const { AwsV4Signer } = await import('aws4fetch');
    if (this.#signingKeys.size > MAX_SIGNING_KEYS) this.#signingKeys.clear();
    const signed = await new AwsV4Signer({
      ...credentials,
      method: METHODS[operation],
      url: `${this.#base}/${path}`,
      headers: {
        ...request.headers,
        'x-amz-content-sha256': createHash('sha256').update(body).digest('hex'),
      },
      service: 's3',
      region: this.#region,
      cache: this.#signingKeys,
    }).sign();
    const headers: Record<string, string> = Object.fromEntries(signed.headers);
    if (operation === 'put') headers['content-length'] = `${body.length}`;
    this.requests[operation]++;
    return exchange(signed.url, signed.method, headers, request).catch((error: unknown) => {
      const cause = error as Error;
      const code = cause.name === 'AbortError' ? 'Aborted' : errorCode(cause);
      const text = `${cause.message || code} (${signed.url.origin})`;
      throw this.#error(request, text, code, code !== 'Aborted');
    });
  }

  /** Only the code is taken from the response, because its other fields can quote the credentials. */
  #rejection(request: Request, { status, headers, body, is_temporary }: Response): StoreError {
    const code = /^[\w.]{1,64}$/.exec(element(body.toString(), 'Code') ?? '')?.[0] ?? 'BadResponse';
    const region = headers['x-amz-bucket-region'] ?? element(body.toString(), 'Region');
    const is_elsewhere = typeof region === 'string' && isRegion(region) && region !== this.#region;
    let remedy = status >= 300 && status < 400 ? CHECK_ADDRESS : REMEDIES[code];
    // MinIO reports an expired key as unknown.
    if (is_temporary && code === 'InvalidAccessKeyId') remedy = RENEW;
    if (is_elsewhere) remedy = `Add region=${region} to the URL's parameters`;
    const is_transient = status >= 500 || status === 429 || status === 408 || TRANSIENT_CODES.includes(code);
    return this.#error(request, `HTTP ${status} ${code}${remedy ? `. ${remedy}` : ''}`, code, is_transient);
  }

  #error({ operation, key }: Request, cause: string, code: string, is_transient: boolean): StoreError {
    const { bucket, prefix } = this.location;
    return new StoreError(`cannot ${operation} s3://${bucket}/${prefix}${key}: ${cause}`, code, is_transient);
  }
}

/** AWS prefers the bucket in the host name, but its certificate does not cover names with dots. */
export function bucketUrl({ bucket, endpoint }: S3Location, region: string): string {
  if (endpoint !== undefined) return `${endpoint}/${bucket}`;
  const host = `s3.${region}.${AWS_DOMAINS[region.split('-', 1)[0] ?? ''] ?? 'amazonaws.com'}`;
  return /^[a-z\d-]+$/.test(bucket) ? `https://${bucket}.${host}` : `https://${host}/${bucket}`;
}

/** S3 may send an error document with status 200, except in response to GetObject. */
function isSuccess({ status, body }: Response): boolean {
  return (status === 200 || status === 204) && !/^\s*(<\?xml[^>]*>\s*)?<Error[\s>]/.test(body.toString());
}

function isNoSuchKey({ status, body }: Response): boolean {
  return status === 404 && element(body.toString(), 'Code') === 'NoSuchKey';
}

const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" };

/** The text of the first XML element with this name. */
function element(xml: string, name: string): string | undefined {
  return new RegExp(`<${name}>([^<]*)</${name}>`)
    .exec(xml)?.[1]
    ?.replace(/&(?:#(x?[\da-f]{1,5})|(\w+));/gi, (all, number?: string, entity?: string) =>
      number === undefined
        ? (ENTITIES[entity ?? ''] ?? all)
        : String.fromCodePoint(Number(`0${number}`) || 0),
    );
}

/** Sends one request. Redirects are not followed, and a truncated response rejects. */
function exchange(
  url: URL,
  method: string,
  headers: Record<string, string>,
  { body, signal, timeout_ms, is_retry }: Attempt,
): Promise<Response> {
  return new Promise((resolve, reject) => {
    const { send, agent } = url.protocol === 'https:' ? HTTPS : HTTP;
    const request = send(url, {
      method,
      headers,
      signal,
      ...ADDRESS_TIMEOUT,
      // Overrides NODE_TLS_REJECT_UNAUTHORIZED.
      rejectUnauthorized: true,
      // MinIO closes the connection after a 412 without announcing it, which would fail the next request.
      // A retry avoids the idle connections too, because they may have failed for the same reason.
      agent: is_retry || 'if-none-match' in headers ? false : agent,
    });
    const fail = (error: Error): void => {
      clearTimeout(timer);
      reject(error);
      request.destroy();
    };
    const deadline = (bytes: number): NodeJS.Timeout => {
      const ms = timeout_ms + Math.floor(Math.min(bytes, MAX_RESPONSE_BYTES) / MIN_BYTES_PER_MS);
      const expire = (): void =>
        fail(Object.assign(new Error(`no response within ${ms} ms`), { code: 'Timeout' }));
      return setTimeout(expire, ms);
    };
    let timer = deadline(body?.length ?? 0);
    request.on('error', fail).on('response', (response) => {
      clearTimeout(timer);
      timer = deadline(Number(response.headers['content-length']) || 0);
      const chunks: Buffer[] = [];
      let bytes = 0;
      response.on('error', fail).on('data', (chunk: Buffer) => {
        bytes += chunk.length;
        if (bytes <= MAX_RESPONSE_BYTES) chunks.push(chunk);
        else fail(Object.assign(new Error('the response is too large'), { code: 'BadResponse' }));
      });
      response.on('end', () => {
        clearTimeout(timer);
        const is_temporary = 'x-amz-security-token' in headers;
        resolve({
          status: response.statusCode ?? 0,
          headers: response.headers,
          body: Buffer.concat(chunks),
          is_temporary,
        });
      });
    });
    request.end(body);
  });
}
