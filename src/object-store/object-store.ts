/** The interface that S3 and a directory both implement. Keys are relative to the prefix in the URL. */
export interface ObjectStore {
  /** The canonical URL, for messages. It contains no credentials. */
  readonly url: string;
  /** A directory that appears empty may only be unmounted. */
  readonly is_directory?: boolean;
  /** Requests sent so far, including failed ones and retries. */
  readonly requests: Readonly<RequestCounts>;
  /**
   * Stores an object atomically and durably. With `if_absent` (`If-None-Match: *`), the result is `exists`
   * for 412 and `unsupported` for 501. After a rejection, the object may or may not be stored, even later.
   */
  put(key: string, body: Uint8Array, options?: PutOptions): Promise<PutResult>;
  /** Returns undefined only for `NoSuchKey`. Any other 404, such as a missing bucket, rejects. */
  get(key: string, options?: RequestOptions): Promise<Buffer | undefined>;
  /** Lists all objects under a prefix in key order. Rejects unless every page arrived complete. */
  list(prefix: string, options?: RequestOptions): Promise<Listing>;
  /** Succeeds if the object does not exist. */
  delete(key: string, options?: RequestOptions): Promise<void>;
}

export type Operation = 'put' | 'get' | 'list' | 'delete';
export type RequestCounts = Record<Operation, number>;
export type PutResult = 'stored' | 'exists' | 'unsupported';

export interface RequestOptions {
  readonly signal?: AbortSignal;
}

export interface PutOptions extends RequestOptions {
  readonly if_absent?: boolean;
}

export interface StoredObject {
  readonly key: string;
  readonly bytes: number;
}

export interface Listing {
  readonly objects: readonly StoredObject[];
  /** The store's clock (the `Date` header) in Unix milliseconds, if it sent one. */
  readonly date_ms: number | undefined;
}

/** A failed request. `is_transient` shows whether it may succeed later; the store has already retried it. */
export class StoreError extends Error {
  constructor(
    message: string,
    /** The S3 error code, an errno name, `Timeout`, `Aborted`, `BadResponse` or `NoCredentials`. */
    readonly code: string,
    readonly is_transient: boolean,
  ) {
    super(message);
    this.name = 'StoreError';
  }
}

export function noRequests(): RequestCounts {
  return { put: 0, get: 0, list: 0, delete: 0 };
}

/** Keys need no escaping in a URL, in XML or in a path, and cannot leave the prefix. */
const KEY = /^[\w-][\w.-]*(\/[\w-][\w.-]*)*$/;

export function isKey(key: string): boolean {
  return KEY.test(key);
}

export function checkKey(key: string): string {
  if (!isKey(key)) throw new StoreError(`invalid object key ${JSON.stringify(key)}`, 'InvalidKey', false);
  return key;
}
