import { EventEmitter } from 'node:events';
import type { SeededRandom } from '../../support/random.js';
import { Process, type Scheduler } from './scheduler.js';

/** No request leaves the process: the sandbox passes every one to `Bucket.request`. */
export const BUCKET_URL = 's3://model?endpoint=http://127.0.0.1:9';

/** Small, so that other requests interleave with the pages of a listing. */
const PAGE_KEYS = 20;
const MAX_LATENCY_MS = 20;
/** Longer than a restore and the start of a node, and than the first deadline of a request. */
const MAX_LATE_MS = 20_000;

const FAULTS = ['throttled', 'request lost', 'response lost', 'connection reset', 'late'] as const;
type Fault = (typeof FAULTS)[number];

interface Response {
  readonly status: number;
  readonly body?: Buffer | string;
}

const errorResponse = (status: number, code: string): Response => ({
  status,
  body: `<Error><Code>${code}</Code></Error>`,
});

/** An in-memory S3 server with a correct clock, behind a network that injects faults. */
export class Bucket {
  /** The probability that a request has a fault. */
  fault_rate = 0;
  /** Kills processes when the request with the number `at` has been sent. */
  trigger: { readonly at: number; readonly kill: (sender: Process) => void } | undefined;
  requests = 0;
  /** The number of PUTs and DELETEs that have been sent and will take effect. */
  pending = 0;
  /** The number of PUTs and DELETEs that have taken effect. */
  changes = 0;
  onStored: (key: string, sender: Process) => void = () => undefined;
  onDeleted: (key: string) => void = () => undefined;
  readonly #server = new Process('store');

  constructor(
    private readonly scheduler: Scheduler,
    private readonly random: SeededRandom,
    private readonly trace: (line: string) => void,
    readonly objects = new Map<string, Buffer>(),
  ) {}

  /** Replaces `request` of `node:http`. */
  request(url: URL, { method, signal }: { method: string; signal?: AbortSignal }): EventEmitter {
    const request = new EventEmitter();
    let is_open = true;
    const emit = (event: string, value: unknown): boolean => is_open && request.emit(event, value);
    const onAbort = (): boolean => emit('error', signal?.reason);
    const close = (): void => {
      is_open = false;
      signal?.removeEventListener('abort', onAbort);
    };
    signal?.addEventListener('abort', onAbort);
    request.once('response', close);
    return Object.assign(request, {
      end: (body?: Uint8Array) => this.#send(method, url, body, emit),
      destroy: close,
    });
  }

  #send(
    method: string,
    url: URL,
    body: Uint8Array | undefined,
    emit: (event: string, value: unknown) => boolean,
  ): void {
    const { scheduler, random } = this;
    const sender = scheduler.current;
    const key = url.pathname.split('/').slice(2).join('/');
    const trigger = ++this.requests === this.trigger?.at ? this.trigger : undefined;
    let fault: Fault | undefined = random.chance(this.fault_rate) ? random.pick(FAULTS) : undefined;
    if (trigger !== undefined) fault = random.pick(['request lost', 'response lost', 'late'] as const);
    const title = `${sender.name}: ${key === '' ? 'LIST' : `${method} ${key}`}`;
    const is_change = method !== 'GET' && fault !== 'throttled' && fault !== 'request lost';
    if (fault !== undefined) this.trace(`${title}: ${fault}`);
    trigger?.kill(sender);
    if (fault === 'request lost') return;
    if (is_change) this.pending++;
    scheduler.after(1 + random.below(fault === 'late' ? MAX_LATE_MS : MAX_LATENCY_MS), this.#server, () => {
      const { status, body: contents = '' } =
        fault === 'throttled' ? errorResponse(503, 'SlowDown') : this.#execute(method, key, url, body);
      if (is_change) {
        this.pending--;
        this.changes++;
        this.trace(`${title}${fault === 'late' ? ' arrives' : ''}`);
        if (method === 'PUT') this.onStored(key, sender);
        else this.onDeleted(key);
      }
      if (fault === 'response lost') return;
      const headers = { etag: '"0"', date: new Date(scheduler.now_ms).toUTCString() };
      scheduler.after(1 + random.below(MAX_LATENCY_MS), sender, () => {
        if (fault === 'connection reset') {
          return void emit('error', Object.assign(new Error('socket hang up'), { code: 'ECONNRESET' }));
        }
        const response = Object.assign(new EventEmitter(), { statusCode: status, headers });
        emit('response', response);
        response.emit('data', Buffer.from(contents));
        response.emit('end');
      });
    });
  }

  #execute(method: string, key: string, { searchParams }: URL, body: Uint8Array | undefined): Response {
    if (key === '') {
      return this.#list(searchParams.get('prefix') ?? '', searchParams.get('continuation-token'));
    }
    if (method === 'GET') {
      const stored = this.objects.get(key);
      return stored === undefined ? errorResponse(404, 'NoSuchKey') : { status: 200, body: stored };
    }
    if (method === 'PUT') this.objects.set(key, Buffer.from(body ?? []));
    else this.objects.delete(key);
    return { status: 200 };
  }

  #list(prefix: string, after: string | null): Response {
    const keys = [...this.objects.keys()].filter((key) => key.startsWith(prefix) && key > (after ?? ''));
    const page = keys.sort().slice(0, PAGE_KEYS);
    const parts = [
      ...page.map(
        (key) => `<Contents><Key>${key}</Key><Size>${this.objects.get(key)!.length}</Size></Contents>`,
      ),
      `<IsTruncated>${keys.length > page.length}</IsTruncated>`,
      `<NextContinuationToken>${page.at(-1) ?? ''}</NextContinuationToken>`,
    ];
    return { status: 200, body: `<ListBucketResult>${parts.join('')}</ListBucketResult>` };
  }
}
